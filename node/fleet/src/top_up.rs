//! Which lengths of a top-up are tried against a budget. No I/O.

/// The time that a policy wants to add to a lease. All fields are seconds.
#[derive(Debug, Clone, Copy)]
pub struct TopUp {
    /// What it gets if the budget suffices.
    pub wanted: u32,
    /// Less is not worth paying for.
    pub minimum: u32,
    /// The buyer sends the top-up once the lease is paid for less than this, and shortly before its end in any case.
    pub ahead: u32,
}

impl TopUp {
    /// The longest first. They are halved, so that one member does not take all of a scarce budget. `room` is the time that the
    /// lease's offer still allows, and `sendable` the shortest top-up that can be sent.
    pub(crate) fn lengths(self, room: u32, sendable: u32) -> Vec<u32> {
        let longest = self.wanted.min(room);
        let shortest = self.minimum.max(sendable).min(longest);
        let halves = [1, 2, 4, 8].map(|part| longest / part).into_iter();
        halves.filter(|seconds| *seconds > shortest).chain((shortest > 0).then_some(shortest)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_top_up_is_halved_down_to_the_shortest_that_is_of_use() {
        let top_up = TopUp { wanted: 600, minimum: 60, ahead: 0 };
        assert_eq!(top_up.lengths(u32::MAX, 0), [600, 300, 150, 75, 60]);
        assert_eq!(top_up.lengths(u32::MAX, 200), [600, 300, 200], "a relayer sends no shorter one");
        assert_eq!(TopUp { minimum: 600, ..top_up }.lengths(u32::MAX, 0), [600]);
    }

    #[test]
    fn a_top_up_ends_with_the_offers_terms() {
        let top_up = TopUp { wanted: 600, minimum: 60, ahead: 0 };
        assert_eq!(top_up.lengths(200, 0), [200, 100, 60]);
        assert_eq!(top_up.lengths(10, 200), [10]);
        assert!(top_up.lengths(0, 0).is_empty());
    }
}
