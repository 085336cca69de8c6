//! The index against a plain map.

use proptest::prelude::*;
use rotunda_log::index::{Builder, Entry, Index, Place};
use std::collections::BTreeMap;

fn key() -> impl Strategy<Value = Vec<u8>> {
    let short = prop::collection::vec(0u8..3, 0..9);
    let long = (0usize..1500, 0u8..3).prop_map(|(length, last)| {
        let mut key = vec![1; length];
        key.push(last);
        key
    });
    prop_oneof![9 => short, 1 => long]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn an_index_is_a_sorted_map(steps in prop::collection::vec((key(), prop::option::weighted(0.7, any::<u32>())), 0..1500), from in key()) {
        let mut index = Index::default();
        let mut model = BTreeMap::new();
        for (at, (key, length)) in steps.into_iter().enumerate() {
            match length {
                Some(length) => {
                    let entry = Entry { place: Place { segment: at as u32, offset: !length, length }, stale: at as u16 };
                    index.set(&key, entry);
                    model.insert(key.clone(), entry);
                }
                None => {
                    index.remove(&key);
                    model.remove(&key);
                }
            }
            prop_assert_eq!(index.get(&key), model.get(&key).copied());
        }
        for (key, entry) in &model {
            prop_assert_eq!(index.get(key), Some(*entry));
        }
        let mut builder = Builder::default();
        model.iter().for_each(|(key, entry)| builder.push(key, *entry));
        let built = builder.build();
        for (key, entry) in &model {
            prop_assert_eq!(built.get(key), Some(*entry));
        }
        let index = if from.len() % 2 == 0 { index } else { built };
        let mut shown = Vec::new();
        index.walk(&from, |key, entry| {
            shown.push((key.to_vec(), entry));
            true
        });
        for to in [None, Some(&*from)] {
            let mut back = Vec::new();
            index.walk_back(to, |key, entry| {
                back.push((key.to_vec(), entry));
                true
            });
            let before = model.iter().rev().filter(|(key, _)| to.is_none_or(|to| key.as_slice() < to));
            prop_assert_eq!(back, before.map(|(key, entry)| (key.clone(), *entry)).collect::<Vec<_>>());
        }
        let expected: Vec<_> = model.range(from..).map(|(key, entry)| (key.clone(), *entry)).collect();
        prop_assert_eq!(shown, expected);
    }
}
