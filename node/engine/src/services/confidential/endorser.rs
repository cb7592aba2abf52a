//! The certificates for this host's reports. Only providers fetch them, so buyers and holders need no access to the vendor.

use std::{sync::Arc, time::Duration};

use sublet_attestation::{Blob, EndorsementPaths, Endorsements, Tee, emulated, endorsement_paths};
use tokio::{sync::Mutex, time::Instant};

use super::{ConfidentialError, Outside};

/// The revocation list is renewed far more often than it expires.
const REFRESH_AFTER: Duration = Duration::from_secs(6 * 3_600);
/// Tenants can make up reports. This keeps them from using up the service's patience with this host.
const FETCH_EVERY: Duration = Duration::from_secs(10);
/// One for the present firmware, and one for each earlier version under which a disk here got its key record.
const MAX_KEPT: usize = 32;

struct Kept {
    leaf_path: String,
    endorsements: Endorsements,
    fetched_at: Instant,
}

#[derive(Default)]
struct State {
    /// The most recently used is last.
    kept: Vec<Kept>,
    asked_at: Option<Instant>,
}

pub(super) struct Endorser {
    outside: Arc<dyn Outside>,
    state: Mutex<State>,
}

impl Endorser {
    pub(super) fn new(outside: Arc<dyn Outside>) -> Self {
        Self { outside, state: Mutex::default() }
    }

    pub(super) async fn endorse(&self, tee: Tee, report: &Blob) -> Result<Endorsements, ConfidentialError> {
        match emulated::endorsements(&report.0) {
            Some(endorsements) => Ok(endorsements),
            None => self.at(endorsement_paths(tee, &report.0, None)?).await,
        }
    }

    /// While the service is down, the last answer stands. Verifiers decide whether its revocation list is too old.
    async fn at(&self, paths: EndorsementPaths) -> Result<Endorsements, ConfidentialError> {
        let mut state = self.state.lock().await;
        let known = state.kept.iter().position(|one| one.leaf_path == paths.leaf);
        let is_due = known.is_none_or(|at| state.kept[at].fetched_at.elapsed() >= REFRESH_AFTER);
        let mut fetched = Err("the key service was asked a moment ago".to_owned());
        if is_due && state.asked_at.is_none_or(|at| at.elapsed() >= FETCH_EVERY) {
            state.asked_at = Some(Instant::now());
            fetched = self.fetch(&paths).await;
        }
        let kept = match (fetched, known.map(|at| state.kept.remove(at))) {
            (Ok(endorsements), _) => Kept { leaf_path: paths.leaf, endorsements, fetched_at: Instant::now() },
            (Err(_), Some(kept)) => kept,
            (Err(why), None) => return Err(ConfidentialError::Certificates(why)),
        };
        if state.kept.len() >= MAX_KEPT {
            state.kept.remove(0);
        }
        let endorsements = kept.endorsements.clone();
        state.kept.push(kept);
        Ok(endorsements)
    }

    async fn fetch(&self, paths: &EndorsementPaths) -> Result<Endorsements, String> {
        let outside = &self.outside;
        let (leaf, chain, crl) = tokio::try_join!(
            outside.fetch(&paths.leaf),
            outside.fetch(&paths.chain),
            outside.fetch(&paths.crl)
        )?;
        Endorsements::from_service(leaf, &chain, crl).map_err(|refusal| refusal.to_string())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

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
        async fn measure(&self, _: &str) -> Result<Images, String> {
            Err("no images".into())
        }

        async fn fetch(&self, path: &str) -> Result<Vec<u8>, String> {
            match path.rsplit('/').next() {
                _ if self.is_down.load(Relaxed) => Err("it is down".into()),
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
        assert_eq!(endorser.at(paths.clone()).await.unwrap(), has);
        tokio::time::advance(FETCH_EVERY).await;
        assert!(endorser.at(made_up).await.unwrap_err().to_string().contains("it is down"));
        tokio::time::advance(FETCH_EVERY).await;
        service.is_down.store(false, Relaxed);
        endorser.at(paths).await.unwrap();
        assert_eq!(service.fetches.load(Relaxed), 2);
    }
}
