//! Checks `/dev/net/tun`, with which slirp4netns gives a machine's namespace its interface, and QEMU attaches to its tap.

use std::{fs::OpenOptions, io};

use rustix::io::Errno;

pub(crate) const DEVICE: &str = "/dev/net/tun";

/// Why this process cannot use the device, with the remedy; `None` when it can.
pub(crate) fn fault() -> Option<String> {
    OpenOptions::new().read(true).write(true).open(DEVICE).err().map(|error| explain(&error))
}

fn explain(error: &io::Error) -> String {
    let remedy = match Errno::from_io_error(error) {
        Some(Errno::ACCESS) => format!("give it its usual mode: sudo chmod 0666 {DEVICE}"),
        // The answer of a control group's device filter.
        Some(Errno::PERM) => {
            format!("allow it in the service (DeviceAllow={DEVICE} rw) or the container (--device {DEVICE})")
        }
        _ => {
            format!("load its module (sudo modprobe tun), or pass it into the container (--device {DEVICE})")
        }
    };
    format!("{DEVICE} cannot be opened ({error}); {remedy}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_has_its_own_remedy() {
        for (errno, remedy) in [
            (Errno::ACCESS, "chmod 0666"),
            (Errno::PERM, "DeviceAllow="),
            (Errno::NOENT, "modprobe tun"),
            (Errno::NODEV, "modprobe tun"),
        ] {
            let said = explain(&errno.into());
            assert!(said.starts_with(DEVICE) && said.contains(remedy), "{said}");
        }
    }
}
