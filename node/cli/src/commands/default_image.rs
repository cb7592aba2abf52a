//! The image that `sublet rent` boots when none is named.

use sublet_api::client::ApiClient;
use sublet_infra::quote::QuoteRequest;

use super::quote;

/// Preferred to the flag's own default, the best first.
const PREFERRED: [&str; 2] = ["debian-13", "debian-12"];
/// What they need.
const MIN_MEMORY_MIB: u32 = 256;
const MIN_DISK_GIB: u32 = 2;

/// The same request with the newest Debian that an offer has for it, and with enough disk for that.
pub(super) async fn with_debian(
    client: &ApiClient,
    request: &QuoteRequest,
) -> anyhow::Result<Option<QuoteRequest>> {
    // A default does not multiply the price.
    let plain = quote::ask(client, request).await?;
    let max_units = if plain.refusal.is_none() { plain.terms.units } else { u32::MAX };
    for debian in debian_requests(request) {
        let quote = quote::ask(client, &debian).await?;
        if quote.refusal.is_none() && quote.terms.units <= max_units {
            return Ok(Some(debian));
        }
    }
    Ok(None)
}

/// The same request with each Debian that its memory allows, the newest first, and with enough disk for that.
pub(super) fn debian_requests(request: &QuoteRequest) -> impl Iterator<Item = QuoteRequest> {
    let images = PREFERRED.into_iter().filter(|_| request.unit.memory_mib >= MIN_MEMORY_MIB);
    images.map(|image| {
        let mut debian = request.clone();
        debian.image = image.into();
        debian.unit.disk_gib = request.unit.disk_gib.max(MIN_DISK_GIB);
        debian
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_debian_is_tried_first_with_its_disk_if_the_memory_allows() {
        let tried = |memory_mib| {
            let mut request = QuoteRequest::default();
            request.unit.memory_mib = memory_mib;
            debian_requests(&request).map(|it| (it.image, it.unit.disk_gib)).collect::<Vec<_>>()
        };
        assert_eq!(tried(512), [("debian-13".into(), 2), ("debian-12".into(), 2)]);
        assert_eq!(tried(128), []);
    }
}
