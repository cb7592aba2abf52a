//! How much of a host its series take at a time.

use crate::Resources;

/// Capacity that is promised for a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owed {
    /// How much.
    pub resources: Resources,
    /// The first second.
    pub start: u64,
    /// The second after the last.
    pub end: u64,
}

/// The most that is owed at any second in `from..until`, field by field. `None` if that fits no integer.
pub fn peak(owed: &[Owed], from: u64, until: u64) -> Option<Resources> {
    let at = |time: u64| {
        let mut running = owed.iter().filter(|one| (one.start..one.end).contains(&time));
        running.try_fold(Resources::default(), |sum, one| sum.checked_add(&one.resources))
    };
    // The sum rises only where something starts.
    let mut starts = owed.iter().map(|one| one.start.max(from)).filter(|start| *start < until);
    starts.try_fold(Resources::default(), |most, start| Some(most.at_least(&at(start)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_owed_at_different_times_does_not_add_up() {
        let size = |vcpus, gpus| Resources { vcpus, gpus, ..Resources::default() };
        let owed = [(size(2, 0), 10, 20), (size(1, 1), 20, 40), (size(2, 0), 30, 35)]
            .map(|(resources, start, end)| Owed { resources, start, end });
        for (from, until, most) in [
            (0, 10, size(0, 0)),
            (0, 11, size(2, 0)),
            (15, 30, size(2, 1)),
            (20, 99, size(3, 1)),
            (35, 99, size(1, 1)),
            (40, 99, size(0, 0)),
        ] {
            assert_eq!(peak(&owed, from, until), Some(most), "{from}..{until}");
        }
        assert_eq!(peak(&[Owed { resources: size(u32::MAX, 0), ..owed[0] }, owed[0]], 0, 99), None);
    }
}
