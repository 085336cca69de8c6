//! Decides which changes are valid and which are void.
//!
//! A forced removal voids the changes that the removed member had recorded and the remover had not seen, since that
//! member was already out. Each removal or replacement carries the highest stamp of the removed member's changes that
//! its author had seen. Gossip spreads an author's changes in order, so one number is enough. Removals can void
//! removals, even in a cycle (a removes b while b removes a). A removal that no undecided removal would void is decided
//! first; if there is none, the first in canonical order wins.
//!
//! A split is never void: more partitions do no harm, and trees, cursors and clients rely on a number that only grows.

use super::changes::{Act, Change, Id};
use super::roster::ProcessMembers;

/// The removed member, and the highest stamp of its changes that stays valid.
pub(super) type Removal = (Id, u64);

/// Whether this removal voids that change, if it is in force.
pub(super) fn voids((member, seen): Removal, change: &Change, process_members: &ProcessMembers) -> bool {
    member == process_members.of(change.author)
        && change.stamp > seen
        && !matches!(change.act, Act::Split { .. })
}

/// Of changes in canonical order those in force, and the removals that stand: one that its own member recorded can void
/// itself, and stands all the same.
pub(super) fn in_force<'x>(
    ordered: &[&'x Change],
    process_members: &ProcessMembers,
) -> (Vec<&'x Change>, Vec<Removal>) {
    let removals = removals_in_force(ordered, process_members);
    let stands = |change: &&&Change| !removals.iter().any(|&removal| voids(removal, change, process_members));
    (ordered.iter().filter(stands).copied().collect(), removals)
}

/// Decides the removals; see the top of this file.
fn removals_in_force(ordered: &[&Change], process_members: &ProcessMembers) -> Vec<Removal> {
    let numbered = ordered.iter().enumerate();
    let mut undecided: Vec<(usize, Removal)> =
        numbered.filter_map(|(at, change)| change.removal().map(|removal| (at, removal))).collect();
    let mut visibility = Vec::new();
    while !undecided.is_empty() {
        let attacked = |at: usize| {
            undecided.iter().any(|&(other, one)| other != at && voids(one, ordered[at], process_members))
        };
        let free = undecided.iter().position(|&(at, _)| !attacked(at));
        let (_, removal) = undecided.remove(free.unwrap_or(0));
        visibility.push(removal);
        undecided.retain(|&(at, _)| !voids(removal, ordered[at], process_members));
    }
    visibility
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(n: u8) -> Id {
        [n; 16]
    }

    fn change(stamp: u64, author: u8, act: Act) -> Change {
        Change { stamp, author: id(author), after: None, act }
    }

    fn removal(stamp: u64, author: u8, member: u8, seen: u64) -> Change {
        change(stamp, author, Act::Remove { member: id(member), seen })
    }

    fn weight(stamp: u64, author: u8) -> Change {
        change(stamp, author, Act::Weight { member: id(author), weight: 2.0 })
    }

    #[test]
    fn a_removal_voids_what_its_author_had_not_seen() {
        let (seen, unseen, removal) = (weight(3, 2), removal(4, 2, 3, 3), removal(9, 1, 2, 3));
        assert_eq!(in_force(&[&seen, &unseen, &removal], &ProcessMembers::default()).0, [&seen, &removal]);
    }

    #[test]
    fn so_does_a_replacement() {
        let (member, replaced) = (id(9), id(2));
        let replacement = Act::Replace { member, weight: 1.0, zone: vec![], replaced, seen: 3 };
        let (seen, unseen, replacement) = (weight(3, 2), weight(4, 2), change(9, 1, replacement));
        assert_eq!(
            in_force(&[&seen, &unseen, &replacement], &ProcessMembers::default()).0,
            [&seen, &replacement]
        );
    }

    #[test]
    fn what_a_process_records_is_the_word_of_its_member() {
        let cores = change(2, 2, Act::Cores { member: id(2), cores: vec![id(7)] });
        let (seen, unseen, removal) = (weight(3, 7), weight(4, 7), removal(9, 1, 2, 3));
        let all = [&cores, &seen, &unseen, &removal];
        assert_eq!(in_force(&all, &ProcessMembers::in_all(&all)).0, [&cores, &seen, &removal]);
    }

    #[test]
    fn a_split_is_never_void() {
        let (split, removal) = (change(4, 2, Act::Split { partitions: 128 }), removal(9, 1, 2, 3));
        assert_eq!(in_force(&[&split, &removal], &ProcessMembers::default()).0, [&split, &removal]);
    }

    #[test]
    fn a_voided_removal_voids_nothing() {
        let (by_removed, removal, late) = (removal(10, 2, 3, 2), removal(11, 1, 2, 2), weight(20, 3));
        assert_eq!(
            in_force(&[&by_removed, &removal, &late], &ProcessMembers::default()).0,
            [&removal, &late]
        );
    }

    #[test]
    fn of_two_that_remove_each_other_the_first_in_order_stands() {
        let (first, second) = (removal(5, 1, 2, 1), removal(5, 2, 1, 1));
        assert_eq!(in_force(&[&first, &second], &ProcessMembers::default()).0, [&first]);
    }
}
