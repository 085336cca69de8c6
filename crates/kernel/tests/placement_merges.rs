//! Changes recorded without knowledge of each other: one table, whatever the order in which they are heard of, near to all sides' tables.

#[path = "common/bounds.rs"]
mod bounds;
mod common;
#[path = "common/flow.rs"]
mod flow;
#[path = "common/least.rs"]
mod least;
#[path = "common/rings.rs"]
mod rings;
#[path = "common/shared.rs"]
mod shared;

use bounds::{check_balance, check_zones};
use common::Chance;
use least::{cheapest, is_cheapest, least};
use proptest::prelude::*;
use rings::{Log, Plan, Sets, act, id, least_by_counting, moved, owners, split_to};
use rotunda_kernel::placement::changes::{Act, Change};
use rotunda_kernel::placement::{Checkpoint, Placement, replay};
use shared::{Burden, is_best};

fn join(number: u64) -> Act {
    Act::Join { member: id(number), weight: 1.0, zone: vec![0] }
}

/// Sides that each recorded `depth` changes on the same ring.
fn sides(seed: u64, base: &Log, plan: &Plan, sides: u64, depth: usize) -> Vec<Log> {
    let mut chance = Chance(seed);
    let side = |side: u64| {
        let mut log = base.clone();
        for step in 0..1 + chance.below(depth) as u64 {
            let act = act(&mut chance, log.placement(), plan, 1000 + 100 * side + step);
            log = log.with(id(500 + side), act);
        }
        log
    };
    (0..sides).map(side).collect()
}

fn own(log: &Log, base: &Log) -> Vec<Change> {
    log.changes[base.changes.len()..].to_vec()
}

/// The placement of all sides' changes, and the tables of the sides.
fn merged(base: &Log, sides: &[Log]) -> (Placement, Vec<Sets>) {
    let others: Vec<Change> = sides[1..].iter().flat_map(|side| own(side, base)).collect();
    let placement = sides[0].having(&others).placement().clone();
    let tables = sides.iter().map(|side| split_to(&owners(side.placement()), placement.partitions)).collect();
    (placement, tables)
}

/// For each side the moves from its table to the merged one, and the fewest by which it could have come to a table that keeps all bounds.
fn burdens<'t>(placement: &Placement, tables: &'t [Sets]) -> Vec<Burden<'t>> {
    let sets = owners(placement);
    if placement.copies == 0 {
        return vec![];
    }
    check_zones(placement, &sets);
    let burden = |before: &'t Sets| {
        let moves = moved(before, &sets);
        let counted = Burden { before, moves, fewest: least_by_counting(placement, before) };
        if counted.is_fair() { counted } else { Burden { fewest: least(placement, before), ..counted } }
    };
    tables.iter().map(burden).collect()
}

/// Every merge of two single changes by chance: within a tenth of the fewest moves of either side, or a flow proves that no table would be:
/// none that spares the side that is worst off more than one move, with the other no worse off.
///
/// Not every merge can be within a tenth (`no_rule_for_joins_leaves_every_merge_within_a_tenth`).
#[test]
fn merges_are_as_near_to_both_sides_as_a_table_can_be() {
    let (mut moves, mut fewest, mut near, mut cases) = (0, 0, 0, 0);
    for seed in 0..300 {
        let mut chance = Chance(seed);
        let zones = 1 + chance.below(4) as u64;
        let weights = if seed % 2 == 0 { vec![1.0] } else { vec![1.0, 1.0, 2.0, 4.0, 8.0, 0.5] };
        let plan = Plan { members: 60, zones: zones as usize, weights, most_partitions: 0 };
        let partitions = [16, 64, 128, 256, 256][chance.below(5)];
        let (copies, members) = (1 + chance.below(4), 2 + chance.below(24) as u64);
        let base = Log::grown(partitions, copies, members, zones, &plan.weights);
        let both = sides(seed, &base, &plan, 2, 1);
        let (placement, tables) = merged(&base, &both);
        let burdens = burdens(&placement, &tables);
        let is_near = burdens.iter().all(Burden::is_fair);
        if !is_near {
            let acts: Vec<_> = both.iter().map(|side| side.changes.last().map(|one| &one.act)).collect();
            let told: Vec<_> = burdens.iter().map(|side| (side.moves, side.fewest)).collect();
            let is_best = is_best(&burdens, 1, 12, |sides| Some(cheapest(&placement, sides)));
            assert!(is_best, "seed {seed}: moves and fewest {told:?}, not proven to be the best: {acts:?}");
        }
        for side in &burdens {
            moves += side.moves;
            fewest += side.fewest;
            cases += 1;
            near += usize::from(side.is_fair());
        }
    }
    println!("{cases} sides, {near} within 1.1; all together {moves} moves where {fewest} would do");
    assert!(100 * moves <= 104 * fewest, "all together {moves} moves where {fewest} would do");
    assert!(100 * near >= 88 * cases, "{near} of {cases} within 1.1");
}

/// Sixty-four partitions with one copy each on fourteen nodes: eight own five, six own four. With sixteen nodes all own four. So a newcomer
/// must take one partition from each of four of the eight, whatever the rule by which it chooses (a fifth move would be more than a tenth too
/// much); and two of them come to a table by four moves each only if they chose different fours. Of any three fours out of eight, two have two
/// nodes in common: then two nodes that gave twice take one back each, or share a partition, and two that never gave have to. Each of the two partitions that these
/// give is new to both sides: together they move ten where eight would do, and one of them at least five instead of four.
#[test]
fn no_rule_for_joins_leaves_every_merge_within_a_tenth() {
    let base = Log::grown(64, 1, 14, 1, &[1.0]);
    let rich: Vec<_> = rings::held(&owners(base.placement())).into_iter().filter(|one| one.1 == 5).collect();
    assert_eq!(rich.len(), 8);
    let joined: Vec<Log> = (0..6).map(|number| base.with(id(500 + number), join(1000 + number))).collect();
    let gave = |log: &Log, who| rings::held(&owners(log.placement()))[who] == 4;
    let mut most = 0;
    for (at, one) in joined.iter().enumerate() {
        assert_eq!(moved(&owners(base.placement()), &owners(one.placement())), 4);
        for other in &joined[..at] {
            let twice = rich.iter().filter(|(who, _)| gave(one, who) && gave(other, who)).count();
            let both = [one.clone(), other.clone()];
            let (placement, tables) = merged(&base, &both);
            let sides = burdens(&placement, &tables);
            assert_eq!(sides.iter().map(|side| side.fewest).collect::<Vec<_>>(), [4, 4]);
            let all: usize = sides.iter().map(|side| side.moves).sum();
            assert!(all >= 8 + twice, "{all} moves with {twice} that gave to both");
            assert!(is_best(&sides, 1, 12, |sides| Some(cheapest(&placement, sides))));
            most = twice.max(most);
        }
    }
    assert!(most >= 2, "any three fours out of eight have two that overlap in two");
}

/// Three sides with up to three changes each: no promise for each, all together near.
#[test]
fn merges_of_longer_sides() {
    let (mut moves, mut fewest) = (0, 0);
    for seed in 0..40 {
        let plan = Plan { members: 30, zones: 3, weights: vec![1.0, 1.0, 2.0, 4.0], most_partitions: 256 };
        let base = Log::grown(128, 3, 4 + seed % 9, 3, &plan.weights);
        let (placement, tables) = merged(&base, &sides(seed, &base, &plan, 3, 3));
        let burdens = burdens(&placement, &tables);
        for side in burdens {
            moves += side.moves;
            fewest += side.fewest;
        }
    }
    println!("all together {moves} moves where {fewest} would do");
    assert!(100 * moves <= 110 * fewest, "all together {moves} moves where {fewest} would do");
}

/// Late changes come to three hundred members: within a tenth from either side, or a certificate says that no table costs less, which
/// proves that none is nearer to both.
#[test]
fn large_rings_are_as_near_to_both_sides_as_a_table_can_be() {
    let heavy = Act::Join { member: id(1000), weight: 4.0, zone: vec![0] };
    let light = Act::Join { member: id(1000), weight: 1.0, zone: vec![1] };
    let (leave, weights) = (Act::Leave { member: id(17) }, [1.0, 2.0, 4.0]);
    for (weights, mine, theirs) in [
        (&weights[..1], heavy.clone(), leave.clone()),
        (&weights[..1], light, join(1001)),
        (&weights[..], heavy, leave),
    ] {
        let base = Log::grown(4096, 3, 300, 4, weights);
        let both = [base.with(id(500), mine.clone()), base.with(id(501), theirs.clone())];
        let (placement, tables) = merged(&base, &both);
        check_balance(&placement, 1.0);
        let sets = owners(&placement);
        let of = |before| {
            let moves = moved(before, &sets);
            Burden { before, moves, fewest: least_by_counting(&placement, before) }
        };
        let burdens: Vec<Burden<'_>> = tables.iter().map(of).collect();
        let told: Vec<_> = burdens.iter().map(|side| (side.moves, side.fewest)).collect();
        println!("{told:?} {mine:?} {theirs:?}");
        let cost = |sides: &[(i64, &Sets)]| {
            let costs = sides.iter().map(|(weight, before)| weight * moved(before, &sets) as i64);
            is_cheapest(&placement, sides).then_some(costs.sum())
        };
        let is_near = burdens.iter().all(Burden::is_fair);
        assert!(is_near || is_best(&burdens, 1, 3, cost), "{told:?} {mine:?} {theirs:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Whatever is heard of first, and whatever was computed before: the same placement as from nothing.
    #[test]
    fn the_order_of_hearing_never_matters(seed in any::<u64>(), members in 1_u64..10, depth in 1_usize..4) {
        let plan = Plan { members: 12, zones: 3, weights: vec![1.0, 2.0, 8.0], most_partitions: 64 };
        let base = Log::grown(16, 3, members, 3, &[1.0, 4.0]);
        let sides = sides(seed, &base, &plan, 4, depth);
        let news: Vec<Vec<Change>> = sides.iter().map(|side| own(side, &base)).collect();
        let all = [&base.changes[..], &news.concat()].concat();
        let expected = replay(16, 3, &all).expect("valid");
        for first in 0..sides.len() {
            let mut log = sides[first].clone();
            for at in 1..sides.len() {
                log = log.having(&news[(first + at) % sides.len()]);
            }
            prop_assert_eq!(log.placement(), &expected);
        }
        if expected.copies > 0 {
            check_zones(&expected, &owners(&expected));
        }
    }
}

#[test]
fn two_splits_at_once_to_128_give_128_and_move_nothing() {
    let base = Log::grown(64, 3, 7, 2, &[1.0]);
    let split = |author, partitions| base.with(id(author), Act::Split { partitions });
    let before = owners(base.placement());
    for (mine, theirs) in [(128, 128), (128, 256)] {
        let merged = split(500, mine).having(&own(&split(501, theirs), &base));
        assert_eq!(merged.placement().partitions, theirs);
        assert_eq!(owners(merged.placement()), split_to(&before, theirs));
    }
}

#[test]
fn a_change_and_a_split_at_once() {
    let base = Log::grown(64, 3, 7, 1, &[1.0]);
    let (split, joined) =
        (base.with(id(500), Act::Split { partitions: 128 }), base.with(id(501), join(1000)));
    let merged = split.having(&own(&joined, &base));
    check_balance(merged.placement(), 1.0);
    let moves = moved(&split_to(&owners(joined.placement()), 128), &owners(merged.placement()));
    assert!(moves <= 14, "{moves}: no more than what rounding to more partitions asks for");
}

#[test]
fn a_removal_voids_what_the_removed_recorded_unseen_and_the_table_stays_near() {
    let base = Log::grown(256, 3, 6, 1, &[1.0]);
    let theirs = base.with(id(2), Act::Weight { member: id(3), weight: 4.0 });
    let removed = base.with(id(1), Act::Remove { member: id(2), seen: 0 });
    let merged = removed.having(&own(&theirs, &base));
    assert_eq!(merged.placement().voided, [theirs.changes.last().expect("theirs").mark()]);
    assert!(merged.placement().members.iter().all(|member| member.weight == 1.0));
    let both = [removed.placement(), theirs.placement()].map(owners);
    let moves = both.map(|side| {
        (moved(&side, &owners(merged.placement())), least_by_counting(merged.placement(), &side))
    });
    assert!(moves.iter().all(|(moves, least)| *moves <= least + 8), "{moves:?}");
    let seen =
        theirs.with(id(1), Act::Remove { member: id(2), seen: theirs.changes.last().expect("theirs").stamp });
    assert_eq!(seen.placement().voided, []);
    assert_eq!(seen.placement().members.iter().filter(|member| member.weight == 4.0).count(), 1);
}

#[test]
fn of_two_replacements_at_once_one_inherits_and_both_belong() {
    let base = Log::grown(64, 3, 5, 1, &[1.0]);
    let replacement = |member| Act::Replace { member, weight: 1.0, zone: vec![0], replaced: id(4), seen: 0 };
    let (one, other) = (base.with(id(1), replacement(id(8))), base.with(id(2), replacement(id(9))));
    let merged = one.having(&own(&other, &base));
    assert_eq!(merged.placement().gone, [id(4)]);
    assert_eq!(merged.placement().members.len(), 6);
    check_balance(merged.placement(), 1.0);
}

/// More sides than are brought together at once.
#[test]
fn twenty_joins_at_once() {
    let base = Log::grown(256, 3, 5, 1, &[1.0]);
    let joins: Vec<Change> = (0..20).map(|number| base.next(id(100 + number), join(1000 + number))).collect();
    let merged = base.having(&joins);
    check_balance(merged.placement(), 1.0);
    assert_eq!(merged.placement().heads.len(), 20);
    let next = merged.with(id(1), join(2000));
    let moves = moved(&owners(merged.placement()), &owners(next.placement()));
    assert_eq!(moves, least_by_counting(next.placement(), &owners(merged.placement())));
}

#[test]
fn a_plan_says_what_will_move() {
    let base = Log::grown(128, 3, 6, 2, &[1.0, 2.0]);
    let change = base.next(id(1), join(1000));
    let all = [&base.changes[..], &[change]].concat();
    let plan = base.checkpoint.plan(&all).expect("valid");
    let after = Checkpoint::of(128, 3, &all).expect("valid");
    let planned: usize = plan.moves.iter().map(|one| one.partitions.len()).sum();
    let (before, after) = (owners(base.placement()), owners(after.placement()));
    assert_eq!(planned, moved(&before, &after));
    for one in &plan.moves {
        for &partition in &one.partitions {
            let (from, to) = (one.from.expect("somebody"), one.to.expect("somebody"));
            assert!(before[partition as usize].contains(&from) && !after[partition as usize].contains(&from));
            assert!(after[partition as usize].contains(&to) && !before[partition as usize].contains(&to));
        }
    }
}
