//! Which storage leases to end, and whether to rent one, as a pure function.

use sublet_fleet::Step;

use super::copies::CopyStatus;

/// A copy ends only while another has the newest backup, or if it has never been filled. At most one more than `wanted` is paid,
/// or two while none has that backup.
pub(super) fn decide(copies: &[CopyStatus], wanted: usize) -> Vec<Step<()>> {
    let mut ranked: Vec<_> = copies.iter().collect();
    // The most valuable first. The sort is stable, so the older of two stays.
    ranked.sort_by_key(|it| {
        (!it.is_current(), it.leaving.is_some(), it.record.has_lost, it.record.serial == 0)
    });
    let current = ranked.iter().filter(|it| it.is_current()).count();
    let mut steps = Vec::new();
    let mut staying = 0;
    let mut kept = 0;
    for (position, copy) in ranked.into_iter().enumerate() {
        let is_dispensable = (current > 0 && position > 0) || copy.record.serial == 0;
        let is_surplus = match copy.leaving {
            None => staying >= wanted,
            Some(_) => copy.record.has_lost || copy.record.serial == 0 || kept >= wanted,
        };
        if is_dispensable && is_surplus {
            steps.push(Step::Release(copy.record.lease));
        } else {
            kept += 1;
            staying += usize::from(copy.leaving.is_none());
        }
    }
    // One bid at a time, so that no two go to one provider.
    let rents = staying < wanted
        && kept <= wanted + usize::from(current == 0)
        && copies.iter().all(|it| it.provider.is_some());
    steps.extend(rents.then_some(Step::Rent(())));
    steps
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::*;

    /// Current, filling, bid, current and leaving, silent for long, damaged.
    const KINDS: &str = "cfblsd";

    fn copies(kinds: &str) -> Vec<CopyStatus> {
        let copy = |(number, kind): (u8, char)| {
            let mut it = CopyStatus { leaving: "lsd".contains(kind).then_some(""), ..CopyStatus::default() };
            (it.provider, it.paid_until) = (kind != 'b').then(Default::default).unzip();
            (it.record.lease, it.record.serial) =
                (B256::repeat_byte(number), u64::from(!"fb".contains(kind)));
            (it.record.is_current, it.record.has_lost) = ("cl".contains(kind), kind == 'd');
            it
        };
        (0..).zip(kinds.chars()).map(copy).collect()
    }

    #[test]
    fn copies_are_replaced_one_at_a_time() {
        for (kinds, wanted, end, rent) in [
            ("", 2, &[][..], true),
            ("b", 2, &[], false),
            ("cc", 2, &[], false),
            ("cc", 1, &[1], false),
            ("l", 1, &[], true),
            ("lf", 1, &[], false),
            ("lc", 1, &[0], false),
            ("cf", 1, &[1], false),
            ("llf", 2, &[], false),
            ("llc", 2, &[1], true),
            ("cd", 2, &[1], true),
            ("cs", 2, &[], true),
            ("csf", 2, &[1], false),
            ("d", 1, &[], true),
            ("sd", 1, &[], true),
            ("sds", 1, &[], false),
            ("sf", 1, &[], false),
        ] {
            let ends = end.iter().map(|number| Step::Release(B256::repeat_byte(*number)));
            let steps: Vec<_> = ends.chain(rent.then_some(Step::Rent(()))).collect();
            assert_eq!(decide(&copies(kinds), wanted), steps, "{kinds} of {wanted}");
        }
    }

    #[test]
    fn no_filled_copy_ends_unless_a_current_one_stays() {
        for number in 0..6_usize.pow(4) {
            let kinds: String =
                (0..4).map(|at| KINDS.chars().nth(number / 6_usize.pow(at) % 6).unwrap()).collect();
            for wanted in 1..=4 {
                let all = copies(&kinds);
                let steps = decide(&all, wanted);
                let (ended, kept): (Vec<_>, Vec<_>) =
                    all.iter().partition(|it| steps.contains(&Step::Release(it.record.lease)));
                assert!(
                    ended.iter().all(|it| it.record.serial == 0) || kept.iter().any(|it| it.is_current()),
                    "{kinds}"
                );
            }
        }
    }
}
