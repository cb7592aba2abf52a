//! The image that `sublet rent` boots when none is named.

use sublet_api::client::ApiClient;
use sublet_infra::{container::DOCKER_GPU, quote::QuoteRequest};

use super::quote;

/// Preferred to the flag's own default, the best first, with the MiB of memory and the GiB of disk that each needs. The first is
/// the only one with a driver for GPUs, and is for machines that have some.
const PREFERRED: [(&str, u32, u32); 3] = [(DOCKER_GPU, 512, 3), ("debian-13", 256, 2), ("debian-12", 256, 2)];

/// The same request with the best Debian that an offer has for it, and with enough disk for that.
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

/// The same request with each Debian that its memory allows, the best first, and with enough disk for that.
pub(super) fn debian_requests(request: &QuoteRequest) -> impl Iterator<Item = QuoteRequest> {
    let images = PREFERRED.into_iter().filter(|&(image, memory_mib, _)| {
        request.unit.memory_mib >= memory_mib && (image != DOCKER_GPU || request.unit.gpus > 0)
    });
    images.map(|(image, _, disk_gib)| {
        let mut debian = request.clone();
        debian.image = image.into();
        debian.unit.disk_gib = request.unit.disk_gib.max(disk_gib);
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

    #[test]
    fn a_machine_with_a_gpu_gets_the_image_with_its_driver_first() {
        let mut request = QuoteRequest::default();
        (request.unit.memory_mib, request.unit.gpus) = (512, 1);
        let tried: Vec<_> = debian_requests(&request).map(|it| (it.image, it.unit.disk_gib)).collect();
        assert_eq!(tried, [("docker-gpu".into(), 3), ("debian-13".into(), 2), ("debian-12".into(), 2)]);
    }
}
