//! The baseline performance of a burstable instance type.

/// The share of each vCPU that an instance gets without credits, in percent, rounded down. An unknown one sorts lowest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Baseline(Option<u8>);

impl Baseline {
    pub(crate) fn of(instance_type: &str) -> Self {
        let (family, size) = instance_type.split_once('.').unwrap_or_default();
        let percent = match (family, size) {
            ("t2", "xlarge") => Some(22),
            ("t2", "2xlarge") => Some(17),
            (_, "nano") => Some(5),
            (_, "micro") => Some(10),
            (_, "small" | "medium") => Some(20),
            (_, "large") => Some(30),
            (_, "xlarge" | "2xlarge") => Some(40),
            _ => None,
        };
        Self(percent.filter(|_| matches!(family, "t2" | "t3" | "t3a" | "t4g")))
    }

    pub(crate) fn to_trait(self) -> String {
        self.0.map_or_else(|| "cpu-baseline=unknown".to_owned(), |percent| format!("cpu-baseline={percent}%"))
    }
}
