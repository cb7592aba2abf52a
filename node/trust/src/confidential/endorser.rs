//! The certificates for this host's reports. Only providers fetch them, so buyers and holders need no access to the vendor.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use sublet_attestation::{Blob, EndorsementPaths, Endorsements, Tee, emulated, endorsement_paths};
use tokio::time::Instant;

use super::{ConfidentialError, FetchError, Outside};

/// The revocation list is renewed far more often than it expires.
const REFRESH_AFTER: Duration = Duration::from_secs(6 * 3_600);
/// Tenants can make up reports. This keeps them from using up the service's patience with this host.
const FETCH_EVERY: Duration = Duration::from_secs(10);
/// One for the present firmware, and one for each earlier version under which a disk here got its key record.
const MAX_KEPT: usize = 32;

#[derive(Clone)]
struct Kept {
    leaf_path: String,
    endorsements: Endorsements,
    fetched_at: Instant,
}

pub(super) struct Endorser {
    outside: Arc<dyn Outside>,
    /// The most recently used is last.
    kept: Mutex<Vec<Kept>>,
    /// When the last fetch began or ended. It is held during one.
    asked_at: tokio::sync::Mutex<Option<Instant>>,
}

impl Endorser {
    pub(super) fn new(outside: Arc<dyn Outside>) -> Self {
        Self { outside, kept: Mutex::default(), asked_at: Default::default() }
    }

    pub(super) async fn endorse(&self, tee: Tee, report: &Blob) -> Result<Endorsements, ConfidentialError> {
        match emulated::endorsements(&report.0) {
            Some(endorsements) => Ok(endorsements),
            None => self.at(endorsement_paths(tee, &report.0, None)?).await,
        }
    }

    /// While the service is down, the last answer stands. Verifiers decide whether its revocation list is too old.
    async fn at(&self, paths: EndorsementPaths) -> Result<Endorsements, ConfidentialError> {
        // Only who has nothing waits for another's fetch.
        let mut asked_at = match (self.cached(&paths.leaf), self.asked_at.try_lock()) {
            (_, Ok(turn)) => turn,
            (Some(kept), Err(_)) => return Ok(kept.endorsements),
            (None, Err(_)) => self.asked_at.lock().await,
        };
        let known = self.cached(&paths.leaf);
        let is_due = known.as_ref().is_none_or(|kept| kept.fetched_at.elapsed() >= REFRESH_AFTER);
        let mut fetched = Err(FetchError::Throttled);
        if is_due && asked_at.is_none_or(|at| at.elapsed() >= FETCH_EVERY) {
            *asked_at = Some(Instant::now());
            fetched = self.fetch(&paths).await;
            *asked_at = Some(Instant::now());
        }
        if let Ok(endorsements) = fetched.as_ref().cloned() {
            let mut all = self.kept.lock();
            all.retain(|kept| kept.leaf_path != paths.leaf);
            if all.len() >= MAX_KEPT {
                all.remove(0);
            }
            all.push(Kept { leaf_path: paths.leaf, endorsements, fetched_at: Instant::now() });
        }
        fetched.or_else(|why| known.map(|kept| kept.endorsements).ok_or(ConfidentialError::Certificates(why)))
    }

    fn cached(&self, leaf_path: &str) -> Option<Kept> {
        let mut all = self.kept.lock();
        let at = all.iter().position(|kept| kept.leaf_path == leaf_path)?;
        all.get_mut(at..)?.rotate_left(1);
        all.last().cloned()
    }

    async fn fetch(&self, paths: &EndorsementPaths) -> Result<Endorsements, FetchError> {
        let outside = &self.outside;
        let (leaf, chain, crl) = tokio::try_join!(
            outside.fetch(&paths.leaf),
            outside.fetch(&paths.chain),
            outside.fetch(&paths.crl)
        )?;
        Ok(Endorsements::from_service(leaf, &chain, crl)?)
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io,
        sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    };

    use base64::{Engine as _, engine::general_purpose::STANDARD};
    use sublet_attestation::{Hex, Images};

    use super::*;

    /// Serves the emulated chip's certificates, and counts how often.
    struct FakeKeyService {
        has: Endorsements,
        is_down: AtomicBool,
        fetches: AtomicUsize,
    }

    #[async_trait::async_trait]
    impl Outside for FakeKeyService {
        async fn measure(&self, _: &str) -> io::Result<Images> {
            Err(io::Error::other("no images"))
        }

        async fn download(&self, _: &str, _: u64) -> io::Result<tokio::fs::File> {
            Err(io::Error::other("no artifacts"))
        }

        async fn fetch(&self, path: &str) -> io::Result<Vec<u8>> {
            match path.rsplit('/').next() {
                _ if self.is_down.load(Relaxed) => {
                    tokio::time::sleep(2 * FETCH_EVERY).await;
                    Err(io::Error::other("it is down"))
                }
                Some("crl") => Ok(self.has.crl.0.clone()),
                Some("cert_chain") => {
                    let body = STANDARD.encode(&self.has.intermediate.0);
                    Ok(format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n").into())
                }
                _ => {
                    self.fetches.fetch_add(1, Relaxed);
                    Ok(self.has.leaf.0.clone())
                }
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn certificates_are_fetched_rarely_and_outlast_an_outage() {
        let report = emulated::Platform::new(Hex::default(), Hex::default()).report(&Hex::default()).unwrap();
        let (has, paths) = (
            emulated::endorsements(&report.0).unwrap(),
            endorsement_paths(Tee::SevSnp, &report.0, None).unwrap(),
        );
        let service = Arc::new(FakeKeyService { has: has.clone(), is_down: false.into(), fetches: 0.into() });
        let endorser = Endorser::new(service.clone());
        let made_up = EndorsementPaths { leaf: "/another".into(), ..paths.clone() };
        assert_eq!(endorser.at(paths.clone()).await.unwrap(), has);
        assert!(endorser.at(made_up.clone()).await.unwrap_err().to_string().contains("a moment ago"));
        tokio::time::advance(FETCH_EVERY).await;
        endorser.at(paths.clone()).await.unwrap();
        assert_eq!(service.fetches.load(Relaxed), 1);

        tokio::time::advance(REFRESH_AFTER).await;
        service.is_down.store(true, Relaxed);
        let began = Instant::now();
        let timed = async || (endorser.at(paths.clone()).await.unwrap(), began.elapsed());
        assert_eq!(
            tokio::join!(timed(), timed()),
            ((has.clone(), 2 * FETCH_EVERY), (has.clone(), Duration::ZERO))
        );
        assert_eq!(timed().await, (has, 2 * FETCH_EVERY));
        tokio::time::advance(FETCH_EVERY).await;
        assert!(endorser.at(made_up).await.unwrap_err().to_string().contains("it is down"));
        tokio::time::advance(FETCH_EVERY).await;
        service.is_down.store(false, Relaxed);
        endorser.at(paths).await.unwrap();
        assert_eq!(service.fetches.load(Relaxed), 2);
    }
}
