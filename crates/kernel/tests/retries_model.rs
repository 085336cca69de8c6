//! Clients that repeat their failed writes through other nodes, on real rows and contexts: three owners of a key, two nodes that keep writes for them, and everything between them
//! late, lost or twice. Each client goes on with the context that it was given.
//!
//! The model knows of each operation which ones its client had seen, and nothing of dots or fingerprints. In the end, when all have met:
//!
//! - nothing is left behind: no copy of an operation is there that the writer of an acknowledged one had seen;
//! - nothing is lost: each acknowledged operation is there, or one whose writer had seen it;
//! - the owners are equal byte for byte.

mod common;

use common::Chance;
use rotunda_kernel::Fault;
use rotunda_kernel::clock::{Actor, Clock, Dot};
use rotunda_kernel::object::attempts::{Prunable, note_prunable};
use rotunda_kernel::object::context::{read_context, written_context};
use rotunda_kernel::object::{Object, merge};
use rotunda_kernel::row::{Limits, MERGE_EXTRA_BYTES, Row, WRITE_EXTRA_BYTES, Write, apply_write, merge_row};
use std::collections::BTreeSet;

const OWNERS: usize = 3;
const NODES: usize = 5;
const QUORUM: usize = 2;
const UNLIMITED: Limits = Limits { max_siblings: u64::MAX, max_bytes: u64::MAX };

/// Steps after which all reachable nodes have exchanged their rows.
const CONVERGENCE_STEPS: u64 = 30;

type Known = BTreeSet<usize>;

/// What a client has in its hands.
#[derive(Clone, Default)]
struct Token {
    context: Vec<u8>,
    known: Known,
}

#[derive(Default)]
struct Node {
    row: Vec<u8>,
    incarnation: u64,
    actors: u64,
    is_away: bool,
    prunable: Vec<u8>,
}

struct Operation {
    context: Vec<u8>,
    /// What its client had seen.
    known: Known,
    is_delete: bool,
    is_named: bool,
    is_acknowledged: bool,
    /// All owners have had it at once.
    was_everywhere: bool,
    /// It was then retried through a node that reached no owner. It may long be replaced and forgotten: a known limit.
    may_stay: bool,
}

#[derive(Default)]
struct Client {
    token: Token,
    /// Not acknowledged yet.
    open: Option<usize>,
}

/// On its way to a node: an object, or an attempt that its client has given up.
enum Late {
    Object(usize, Vec<u8>),
    Attempt(usize, u64),
}

struct World {
    chance: Chance,
    /// Versions carry fingerprints.
    remembers: bool,
    /// Some repeat a write with another context.
    looks_again: bool,
    nodes: Vec<Node>,
    clients: Vec<Client>,
    operations: Vec<Operation>,
    late: Vec<Late>,
    now: u64,
    /// Since when all nodes are up.
    whole_since: u64,
}

fn object_of(row: &[u8]) -> &[u8] {
    Row::decode(row).expect("a row").object
}

impl World {
    fn new(seed: u64, remembers: bool, looks_again: bool) -> Self {
        let node = |number| Node { incarnation: number, prunable: vec![0; 64 * 8], ..Node::default() };
        let mut chance = Chance(seed);
        let clients = (0..1 + chance.below(3)).map(|_| Client::default()).collect();
        let nodes = (0..NODES as u64).map(node).collect();
        let (operations, late) = (Vec::new(), Vec::new());
        World {
            chance,
            remembers,
            looks_again,
            nodes,
            clients,
            operations,
            late,
            now: 1000,
            whole_since: 1000,
        }
    }

    fn is_whole(&self) -> bool {
        self.nodes.iter().all(|node| !node.is_away) && self.whole_since + CONVERGENCE_STEPS < self.now
    }

    /// Mints a version; false where the node knows the operation.
    fn apply(&mut self, at: usize, id: usize) -> bool {
        let before_ms = if self.is_whole() { self.now - CONVERGENCE_STEPS } else { 0 };
        let node = &mut self.nodes[at];
        node.actors += 1;
        let mut fresh: Actor = [0; 14];
        fresh[..8].copy_from_slice(&node.incarnation.to_be_bytes());
        fresh[8..].copy_from_slice(&node.actors.to_be_bytes()[2..]);
        let operation = &self.operations[id];
        let (name, value) = (format!("o{id}"), format!("value {id}"));
        let write = Write {
            tombstone: operation.is_delete,
            incomplete: false,
            operation_is_clients: operation.is_named,
            wall_ms: self.now,
            expiry_ms: None,
            operation: name.as_bytes(),
            attributes: b"",
            value: if operation.is_delete { b"" } else { value.as_bytes() },
            prunable: self.remembers.then_some(Prunable { before_ms, table: &node.prunable }),
        };
        let mut out = vec![0; node.row.len() + operation.context.len() + 100 + WRITE_EXTRA_BYTES];
        match apply_write(&node.row, &fresh, &operation.context, &write, &UNLIMITED, &mut out) {
            Ok(length) => {
                out.truncate(length);
                node.row = out;
                true
            }
            Err(fault) => {
                assert_eq!(fault, Fault::Already);
                false
            }
        }
    }

    fn merge(&mut self, to: usize, object: &[u8]) {
        if object.is_empty() {
            return;
        }
        let row = &self.nodes[to].row;
        let mut out = vec![0; row.len() + object.len() + MERGE_EXTRA_BYTES];
        let length = merge_row(row, object, false, &mut out).expect("sound");
        if length > 0 {
            out.truncate(length);
            self.nodes[to].row = out;
        }
    }

    /// An owner, or another node if none can be reached.
    fn coordinator(&mut self) -> Option<usize> {
        let there = |at: &usize| !self.nodes[*at].is_away;
        let owners: Vec<usize> = (0..OWNERS).filter(there).collect();
        let able = if owners.is_empty() { (OWNERS..NODES).filter(there).collect() } else { owners };
        (!able.is_empty()).then(|| able[self.chance.below(able.len())])
    }

    /// An attempt: the context of its answer, if that comes.
    fn attempt(&mut self, at: usize, id: usize, is_cut_off: bool) -> Option<Vec<u8>> {
        let before = object_of(&self.nodes[at].row).to_vec();
        if self.operations[id].is_delete {
            // Tombstones take each other's place unseen.
            let graves = self.known_graves(&before);
            self.operations[id].known.extend(graves.into_iter().filter(|other| *other != id));
        }
        let operation = &mut self.operations[id];
        operation.may_stay |= at >= OWNERS && operation.was_everywhere;
        let is_new = self.apply(at, id);
        let object = object_of(&self.nodes[at].row).to_vec();
        let mut holders = 1;
        for other in (0..NODES).filter(|other| *other != at) {
            if self.nodes[other].is_away || is_cut_off {
                if self.chance.once_in(2) {
                    self.late.push(Late::Object(other, object.clone()));
                }
            } else if other < OWNERS || (holders < QUORUM && self.chance.once_in(2)) {
                if self.chance.once_in(12) {
                    self.late.push(Late::Object(other, object.clone()));
                } else {
                    self.merge(other, &object);
                    holders += 1;
                }
            }
        }
        if (0..OWNERS).all(|owner| self.has(owner, &object)) {
            self.operations[id].was_everywhere = true;
            if self.is_whole() {
                let siblings = Object::decode(&object).expect("an object").siblings;
                note_prunable(&siblings, &mut self.nodes[at].prunable);
            }
        }
        if holders < QUORUM {
            return None;
        }
        Some(if is_new { answer(&before, &object) } else { known_answer(&object, id) })
    }

    fn has(&self, at: usize, object: &[u8]) -> bool {
        let here = object_of(&self.nodes[at].row);
        !here.is_empty()
            && Object::decode(here).expect("one").clock.covers(&Object::decode(object).expect("one").clock)
    }

    fn begin(&mut self, client: usize) -> usize {
        if self.chance.once_in(4) {
            self.read(client);
        }
        let Token { context, known } = self.clients[client].token.clone();
        let is_delete = !known.is_empty() && self.chance.once_in(6);
        let is_named = !self.chance.once_in(6);
        self.operations.push(Operation {
            context,
            known,
            is_delete,
            is_named,
            is_acknowledged: false,
            was_everywhere: false,
            may_stay: false,
        });
        self.operations.len() - 1
    }

    fn write(&mut self, client: usize) {
        let Some(at) = self.coordinator() else { return };
        let id = self.clients[client].open.unwrap_or_else(|| self.begin(client));
        if self.looks_again && self.clients[client].open.is_some() && self.chance.once_in(15) {
            self.look_again(client, id);
        }
        let is_answered = !self.chance.once_in(5);
        // A node that is no owner is cut off together with the client.
        let other = OWNERS + self.chance.below(NODES - OWNERS);
        let is_apart = self.chance.once_in(20) && !self.nodes[other].is_away;
        let at = if is_apart { other } else { at };
        // The coordinator dies, or is cut off, with what it has just written.
        let dies = is_apart || self.chance.once_in(10);
        let is_cut_off = is_apart || (dies && self.chance.once_in(2));
        let context = self.attempt(at, id, is_cut_off);
        self.nodes[at].is_away = dies;
        let Operation { is_named, known, .. } = &self.operations[id];
        let (is_named, mut known) = (*is_named, known.clone());
        if is_answered && let Some(context) = context {
            known.insert(id);
            known.extend(self.known_graves(object_of(&self.nodes[at].row)));
            self.operations[id].is_acknowledged = true;
            self.clients[client] = Client { token: Token { context, known }, open: None };
            return;
        }
        // A client does not retry an unnamed write: it reads.
        self.clients[client].open = is_named.then_some(id);
        if !is_named {
            self.read(client);
        } else if self.chance.once_in(4) {
            self.late.push(Late::Attempt(id, self.now));
        }
    }

    /// A client looks what has become of its write, and repeats it with what it is shown. That is no copy of the first attempt any more, and neither must be lost for the other.
    fn look_again(&mut self, client: usize, id: usize) {
        self.read(client);
        let Token { context, known } = self.clients[client].token.clone();
        let operation = &mut self.operations[id];
        operation.context = context;
        operation.known.extend(known.into_iter().filter(|other| *other != id));
        operation.may_stay = true;
    }

    /// What a quorum shows, or else what the client had.
    fn read(&mut self, client: usize) {
        let there: Vec<usize> = (0..OWNERS).filter(|at| !self.nodes[*at].is_away).collect();
        if there.len() < QUORUM {
            return;
        }
        let skipped = if there.len() > QUORUM { there[self.chance.below(there.len())] } else { NODES };
        let mut shown: Vec<u8> = Vec::new();
        for at in there.into_iter().filter(|at| *at != skipped) {
            shown = joined(&shown, object_of(&self.nodes[at].row));
        }
        if !shown.is_empty() {
            let mut context = vec![0; shown.len()];
            let length = read_context(&shown, &mut context).expect("an object");
            context.truncate(length);
            let known = self.known_in(&shown);
            self.clients[client].token = Token { context, known };
        }
    }

    /// The operations that are there, and all that their writers had seen.
    fn known_in(&self, object: &[u8]) -> Known {
        ids_in(object)
            .into_iter()
            .flat_map(|id| self.operations[id].known.iter().copied().chain([id]))
            .collect()
    }

    /// The same for tombstones, which the answer to a write always covers.
    fn known_graves(&self, object: &[u8]) -> Known {
        let graves = ids_in(object).into_iter().filter(|id| self.operations[*id].is_delete);
        graves.flat_map(|id| self.operations[id].known.iter().copied().chain([id])).collect()
    }

    fn step(&mut self) {
        self.now += 1;
        let client = self.chance.below(self.clients.len());
        match self.chance.below(20) {
            0..=11 => self.write(client),
            12..=14 if !self.late.is_empty() => {
                let at = self.chance.below(self.late.len());
                let late = self.late.swap_remove(at);
                self.arrive(late);
            }
            15 => self.read(client),
            16..=17 => {
                let (from, to) = (self.chance.below(NODES), self.chance.below(OWNERS));
                if !self.nodes[from].is_away && !self.nodes[to].is_away {
                    self.exchange(from, to);
                }
            }
            18 => {
                let at = self.chance.below(NODES);
                self.nodes[at].is_away = false;
                // An unclean start: it goes on under another incarnation.
                self.nodes[at].incarnation += 1000;
            }
            _ => {
                let at = self.chance.below(OWNERS);
                if self.nodes.iter().all(|node| !node.is_away) {
                    self.replace(at);
                }
            }
        }
        if self.nodes.iter().any(|node| node.is_away) {
            self.whole_since = self.now;
        } else if self.now == self.whole_since + CONVERGENCE_STEPS {
            // By then all have compared, and what was kept for others has been given to them.
            self.meet();
        }
    }

    fn arrive(&mut self, late: Late) {
        match late {
            Late::Object(to, object) if !self.nodes[to].is_away => self.merge(to, &object),
            Late::Attempt(id, since) => {
                if self.now < since + CONVERGENCE_STEPS
                    && let Some(at) = self.coordinator()
                {
                    let _ = self.attempt(at, id, false);
                }
            }
            still => self.late.push(still),
        }
    }

    fn exchange(&mut self, from: usize, to: usize) {
        let object = object_of(&self.nodes[from].row).to_vec();
        self.merge(to, &object);
        if from < OWNERS {
            let object = object_of(&self.nodes[to].row).to_vec();
            self.merge(from, &object);
        }
    }

    /// A newcomer takes an owner's place, filled by all the others.
    fn replace(&mut self, at: usize) {
        self.nodes[at].row.clear();
        self.nodes[at].incarnation += 1000;
        for from in (0..NODES).filter(|from| *from != at) {
            self.exchange(from, at);
        }
    }

    /// All owners hear of all that there is, and what was kept for them goes.
    fn meet(&mut self) {
        for round in 0..3 * OWNERS {
            for from in 0..NODES {
                self.exchange(from, (from + round) % OWNERS);
            }
        }
        self.nodes[OWNERS..].iter_mut().for_each(|node| node.row.clear());
    }

    fn end(&mut self) -> Result<(), String> {
        self.nodes.iter_mut().for_each(|node| node.is_away = false);
        for late in std::mem::take(&mut self.late) {
            if matches!(late, Late::Object(..)) {
                self.arrive(late);
            }
        }
        self.meet();
        let objects: Vec<&[u8]> = self.nodes[..OWNERS].iter().map(|node| object_of(&node.row)).collect();
        if objects.iter().any(|object| *object != objects[0]) {
            return Err("the owners differ".into());
        }
        if objects[0].is_empty() {
            return Ok(());
        }
        let (there, known) = (ids_in(objects[0]), self.known_in(objects[0]));
        for (id, _) in self.operations.iter().enumerate().filter(|(_, operation)| operation.is_acknowledged) {
            if !known.contains(&id) {
                return Err(format!("{id} is lost: {there:?}"));
            }
        }
        let left = |id: &&usize| self.operations.iter().any(|o| o.is_acknowledged && o.known.contains(id));
        let is_named = |id: &&usize| {
            self.operations[**id].is_named
                && !self.operations[**id].is_delete
                && !self.operations[**id].may_stay
        };
        match there.iter().filter(is_named).find(left) {
            Some(id) => Err(format!("{id} is left behind: {there:?}")),
            None => Ok(()),
        }
    }
}

fn ids_in(object: &[u8]) -> Vec<usize> {
    if object.is_empty() {
        return Vec::new();
    }
    let object = Object::decode(object).expect("an object");
    let id =
        |operation: &[u8]| std::str::from_utf8(&operation[1..]).expect("text").parse().expect("a number");
    object.siblings.iter().map(|sibling| id(sibling.operation)).collect()
}

fn joined(a: &[u8], b: &[u8]) -> Vec<u8> {
    if a.is_empty() || b.is_empty() {
        return [a, b].concat();
    }
    common::encoded(|out| merge::merge(a, b, out))
}

/// The context of the dot that was minted last: the one that the object before did not have.
fn answer(before: &[u8], object: &[u8]) -> Vec<u8> {
    let seen = if before.is_empty() { Clock::default() } else { Object::decode(before).expect("one").clock };
    let after = Object::decode(object).expect("an object");
    let new = after.siblings.iter().find(|sibling| !seen.contains(sibling.dot)).expect("a new version");
    common::encoded(|out| written_context(object, new.dot, out))
}

fn known_answer(object: &[u8], id: usize) -> Vec<u8> {
    let name = format!("o{id}");
    let after = Object::decode(object).expect("an object");
    let nobody = Dot { actor: &[0; 14], counter: 1 };
    let own = after.siblings.iter().find(|sibling| sibling.operation == name.as_bytes());
    common::encoded(|out| written_context(object, own.map_or(nobody, |sibling| sibling.dot), out))
}

fn run(seed: u64, remembers: bool, looks_again: bool) -> Result<(), String> {
    let mut world = World::new(seed, remembers, looks_again);
    for _ in 0..10 + world.chance.below(150) {
        world.step();
    }
    world.end()
}

fn is_left(outcome: &str) -> bool {
    outcome.contains("left behind")
}

#[test]
fn nothing_is_left_behind_and_nothing_is_lost() {
    for seed in 0..4_000 {
        assert_eq!(run(seed, true, false), Ok(()), "seed {seed}");
    }
}

/// The model can tell: without fingerprints copies stay, and nothing else goes wrong.
#[test]
fn without_fingerprints_copies_are_left_behind() {
    let outcomes: Vec<_> = (0..400).filter_map(|seed| run(seed, false, false).err()).collect();
    assert_eq!(outcomes.iter().find(|outcome| !is_left(outcome)), None);
    assert!(outcomes.len() > 40, "only {}", outcomes.len());
}

/// A retry with another context may leave the first attempt behind, but loses nothing.
#[test]
fn nothing_is_lost_where_contexts_change() {
    for seed in 0..4_000 {
        assert_eq!(run(seed, true, true).err().filter(|outcome| !is_left(outcome)), None, "seed {seed}");
    }
}
