//! The members and settings of the cluster according to the valid changes, without a table.

use super::changes::{Act, Change, Id};
use super::voids::{Removal, in_force, voids};
use std::collections::{BTreeMap, BTreeSet};

/// A present member as the changes describe it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Visibility {
    pub weight: f64,
    pub zone: Vec<u8>,
}

/// Which member a process belongs to.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ProcessMembers(BTreeMap<Id, Id>);

impl ProcessMembers {
    /// Built from all changes, void ones too.
    pub fn in_all(ordered: &[&Change]) -> Self {
        let mut process_members = ProcessMembers::default();
        ordered.iter().for_each(|change| process_members.learn(change));
        process_members
    }

    fn learn(&mut self, change: &Change) {
        if let Act::Cores { member, cores } = &change.act {
            for core in cores {
                self.0.entry(*core).or_insert(*member);
            }
        }
    }

    /// The member of a process. An id that is not a further process maps to itself.
    pub fn of(&self, id: Id) -> Id {
        self.0.get(&id).copied().unwrap_or(id)
    }
}

/// The result of the valid changes.
#[derive(Clone, Debug)]
pub(super) struct Roster {
    /// Q.
    pub partitions: usize,
    /// N as asked for, whatever the number of members.
    pub copies: usize,
    pub members: BTreeMap<Id, Visibility>,
    /// Members that left, were removed or were replaced; they never return.
    pub gone: BTreeSet<Id>,
    /// The processes of present members that have several, besides the first.
    pub cores: BTreeMap<Id, Vec<Id>>,
    /// The member that each process belongs or belonged to. Its changes count as that member's.
    pub process_members: ProcessMembers,
    /// The replacement of each replaced member.
    pub successors: BTreeMap<Id, Id>,
    removals: Vec<Removal>,
    /// The highest stamp of each author's changes, void ones included.
    highest: BTreeMap<Id, u64>,
}

impl Roster {
    /// An empty roster.
    pub fn new(partitions: usize, copies: usize) -> Self {
        Roster {
            partitions,
            copies,
            members: BTreeMap::new(),
            gone: BTreeSet::new(),
            cores: BTreeMap::new(),
            process_members: ProcessMembers::default(),
            successors: BTreeMap::new(),
            removals: Vec::new(),
            highest: BTreeMap::new(),
        }
    }

    /// After these changes, in canonical order.
    pub fn of(partitions: usize, copies: usize, ordered: &[&Change]) -> Self {
        let mut roster = Roster::new(partitions, copies);
        let process_members = ProcessMembers::in_all(ordered);
        let (in_force, removals) = in_force(ordered, &process_members);
        (roster.process_members, roster.removals) = (process_members, removals);
        in_force.into_iter().for_each(|change| roster.record(change));
        ordered.iter().for_each(|change| roster.heard_of(change));
        roster
    }

    /// The roster after a change whose author had seen all earlier ones; `None` if it voids any of them.
    pub fn followed_by(&self, change: &Change) -> Option<Self> {
        if self.knows_otherwise(change) {
            return None;
        }
        let author = self.process_members.of(change.author);
        let takes_back =
            |(member, seen): Removal| member == author || self.highest.get(&member) > Some(&seen);
        if change.removal().is_some_and(takes_back) {
            return None;
        }
        let mut next = self.clone();
        next.process_members.learn(change);
        next.heard_of(change);
        if !self.removals.iter().any(|&removal| voids(removal, change, &next.process_members)) {
            next.removals.extend(change.removal());
            next.record(change);
        }
        Some(next)
    }

    /// Whether the change makes an earlier author a process of a member.
    fn knows_otherwise(&self, change: &Change) -> bool {
        let Act::Cores { cores, .. } = &change.act else { return false };
        cores.iter().any(|core| self.highest.contains_key(core))
    }

    /// Whether a table that suits one suits the other too, but for the number of partitions.
    pub fn places_alike(&self, other: &Roster) -> bool {
        self.copies == other.copies && self.members == other.members
    }

    fn heard_of(&mut self, change: &Change) {
        let highest = self.highest.entry(self.process_members.of(change.author)).or_default();
        *highest = change.stamp.max(*highest);
    }

    fn record(&mut self, change: &Change) {
        match &change.act {
            Act::Join { member, weight, zone } => {
                self.join(*member, *weight, zone);
            }
            Act::Leave { member } | Act::Remove { member, .. } => {
                self.depart(*member);
            }
            Act::Weight { member, weight } => {
                self.members.entry(*member).and_modify(|visibility| visibility.weight = *weight);
            }
            Act::Zone { member, zone } => {
                self.members.entry(*member).and_modify(|visibility| visibility.zone.clone_from(zone));
            }
            Act::Replace { member, weight, zone, replaced, .. } => {
                let was_present = self.depart(*replaced);
                if self.join(*member, *weight, zone) && was_present {
                    self.successors.insert(*replaced, *member);
                }
            }
            Act::Split { partitions } => self.partitions = self.partitions.max(*partitions),
            Act::Copies { copies } => self.copies = *copies,
            Act::Cores { member, cores } => self.divide(*member, cores),
        }
    }

    /// Whether the member is a new one.
    fn join(&mut self, member: Id, weight: f64, zone: &[u8]) -> bool {
        if self.gone.contains(&member) || self.members.contains_key(&member) {
            return false;
        }
        self.members.insert(member, Visibility { weight, zone: zone.to_vec() });
        true
    }

    /// Processes that the member has no more are gone for ever.
    fn divide(&mut self, member: Id, cores: &[Id]) {
        if !self.members.contains_key(&member) {
            return;
        }
        let mut now: Vec<Id> = Vec::new();
        for core in cores {
            let is_free = !self.gone.contains(core) && !self.members.contains_key(core);
            if is_free && self.process_members.of(*core) == member && !now.contains(core) {
                now.push(*core);
            }
        }
        let before = self.cores.remove(&member).unwrap_or_default();
        self.gone.extend(before.iter().filter(|core| !now.contains(core)));
        if !now.is_empty() {
            self.cores.insert(member, now);
        }
    }

    /// Whether the member was present.
    fn depart(&mut self, member: Id) -> bool {
        self.gone.insert(member);
        self.gone.extend(self.cores.remove(&member).unwrap_or_default());
        if let Some(cores) = self.cores.get_mut(&self.process_members.of(member)) {
            cores.retain(|core| *core != member);
        }
        self.members.remove(&member).is_some()
    }

    /// The present member that owns what this one owned: itself, or who took its place.
    pub fn heir(&self, member: &Id) -> Option<Id> {
        let mut heir = *member;
        while !self.members.contains_key(&heir) {
            heir = *self.successors.get(&heir)?;
        }
        Some(heir)
    }
}
