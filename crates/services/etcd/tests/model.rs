//! Compares the store with a simple model: a map from paths to nodes.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use splay_etcd::error::Code;
use splay_etcd::store::{Condition, Expiry, Store, View};

/// A node of the model: a value or a directory, its expiry and its indexes.
#[derive(Debug, Clone, PartialEq)]
struct Thing {
    value: Option<String>,
    until: Option<i64>,
    modified: u64,
    created: u64,
}

#[derive(Debug, Clone)]
enum Step {
    Set(String, Option<String>, Option<i64>),
    Create(String, String, bool),
    Update(String, String, Option<i64>),
    Swap(String, String, String),
    Delete(String, bool, bool),
    CompareAndDelete(String, String),
    Expire(i64),
}

#[derive(Debug, Default)]
struct Model {
    things: BTreeMap<String, Thing>,
    index: u64,
}

fn parents(path: &str) -> Vec<String> {
    path.match_indices('/').skip(1).map(|(at, _)| path[..at].to_owned()).collect()
}

impl Model {
    fn below(&self, path: &str) -> Vec<String> {
        let start = format!("{path}/");
        self.things.keys().filter(|key| key.starts_with(&start)).cloned().collect()
    }

    fn remove(&mut self, path: &str) {
        for key in self.below(path) {
            self.things.remove(&key);
        }
        self.things.remove(path);
    }

    /// The error for the first part of a path that is a file, or else for the first that does not exist.
    fn missing(&self, path: &str) -> Option<Code> {
        for part in parents(path).into_iter().chain([path.to_owned()]) {
            match self.things.get(&part) {
                None => return Some(Code::KeyNotFound),
                Some(thing) if thing.value.is_some() && part != path => return Some(Code::NotDirectory),
                Some(_) => {}
            }
        }
        None
    }

    fn put(&mut self, path: &str, value: Option<String>, until: Option<i64>) -> Result<(), Code> {
        if parents(path).iter().any(|part| self.things.get(part).is_some_and(|thing| thing.value.is_some())) {
            return Err(Code::NotDirectory);
        }
        let index = self.index + 1;
        for part in parents(path) {
            let directory = Thing { value: None, until: None, modified: index, created: index };
            self.things.entry(part).or_insert(directory);
        }
        self.things.insert(path.to_owned(), Thing { value, until, modified: index, created: index });
        Ok(())
    }

    fn step(&mut self, step: &Step) -> Result<(), Code> {
        match step {
            Step::Set(path, value, until) => match self.things.get(path) {
                Some(thing) if thing.value.is_none() => return Err(Code::NotFile),
                _ => self.put(path, value.clone(), *until)?,
            },
            Step::Create(path, value, false) => {
                if self.things.contains_key(path) {
                    return Err(Code::NodeExists);
                } else {
                    self.put(path, Some(value.clone()), None)?
                }
            }
            Step::Create(path, value, true) => {
                let path = format!("{path}/{:020}", self.index + 1);
                self.put(&path, Some(value.clone()), None)?;
            }
            Step::Update(path, value, until) => {
                self.missing(path).map_or(Ok(()), Err)?;
                let index = self.index + 1;
                let thing = self.things.get_mut(path).unwrap();
                match &mut thing.value {
                    None if !value.is_empty() => return Err(Code::NotFile),
                    None => {}
                    Some(old) => {
                        value.clone_into(old);
                        thing.modified = index;
                    }
                }
                thing.until = *until;
            }
            Step::Swap(path, before, after) => {
                self.missing(path).map_or(Ok(()), Err)?;
                let index = self.index + 1;
                let thing = self.things.get_mut(path).unwrap();
                match &thing.value {
                    None => return Err(Code::NotFile),
                    Some(value) if value != before => return Err(Code::TestFailed),
                    Some(_) => {}
                }
                (thing.value, thing.modified, thing.until) = (Some(after.clone()), index, None);
            }
            Step::Delete(path, dir, recursive) => {
                self.missing(path).map_or(Ok(()), Err)?;
                if self.things[path].value.is_none() {
                    if !dir && !recursive {
                        return Err(Code::NotFile);
                    }
                    if !recursive && !self.below(path).is_empty() {
                        return Err(Code::DirectoryNotEmpty);
                    }
                }
                self.remove(path);
            }
            Step::CompareAndDelete(path, before) => {
                self.missing(path).map_or(Ok(()), Err)?;
                match &self.things[path].value {
                    None => return Err(Code::NotFile),
                    Some(value) if value != before => return Err(Code::TestFailed),
                    Some(_) => {}
                }
                self.remove(path);
            }
            Step::Expire(now) => {
                while let Some((_, path)) = self
                    .things
                    .iter()
                    .filter_map(|(path, thing)| {
                        Some((thing.until.filter(|until| until <= now)?, path.clone()))
                    })
                    .min()
                {
                    self.remove(&path);
                    self.index += 1;
                }
                return Ok(());
            }
        }
        self.index += 1;
        Ok(())
    }
}

/// The content of a store in the model's form.
fn flat(view: &View, into: &mut BTreeMap<String, Thing>) {
    let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).unwrap();
    if view.key != "/" {
        let thing = Thing {
            value: view.value.as_ref().map(text),
            until: view.expiration,
            modified: view.modified,
            created: view.created,
        };
        into.insert(text(&view.key), thing);
    }
    view.nodes.iter().for_each(|node| flat(node, into));
}

const NOW: i64 = 1_600_000_000_000_000_000;

const MAX_STEPS: i64 = 120;

fn path() -> impl Strategy<Value = String> {
    prop::collection::vec("[abc]", 1..4).prop_map(|parts| format!("/{}", parts.join("/")))
}

fn step() -> impl Strategy<Value = Step> {
    let value = || prop::sample::select(vec!["x", "y", "z"]).prop_map(str::to_owned);
    let until = || prop::option::weighted(0.3, (1..1000i64).prop_map(|after| NOW + after * MAX_STEPS));
    prop_oneof![
        4 => (path(), prop::option::weighted(0.7, value()), until()).prop_map(|(a, b, c)| Step::Set(a, b, c)),
        1 => (path(), value(), any::<bool>()).prop_map(|(a, b, c)| Step::Create(a, b, c)),
        2 => (path(), prop_oneof![value(), Just(String::new())], until()).prop_map(|(a, b, c)| Step::Update(a, b, c)),
        2 => (path(), value(), value()).prop_map(|(a, b, c)| Step::Swap(a, b, c)),
        1 => (path(), any::<bool>(), any::<bool>()).prop_map(|(a, b, c)| Step::Delete(a, b, c)),
        1 => (path(), value()).prop_map(|(a, b)| Step::CompareAndDelete(a, b)),
        1 => (1..1000i64).prop_map(|after| Step::Expire(NOW + after * MAX_STEPS)),
    ]
}

/// Steps whose expiries all differ, because the order of simultaneous expiries is not defined.
fn steps() -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec(step(), 1..MAX_STEPS as usize).prop_map(|mut steps| {
        for (number, step) in (0..).zip(&mut steps) {
            if let Step::Set(_, _, Some(until)) | Step::Update(_, _, Some(until)) = step {
                *until -= number;
            }
        }
        steps
    })
}

fn apply(store: &mut Store, step: &Step) -> Result<(), Code> {
    let bytes = |text: &String| Bytes::from(text.clone());
    let expiry = |until| Expiry { until, refresh: false };
    let condition = |before: &String| Condition { value: bytes(before), index: 0 };
    let done = match step {
        Step::Set(path, value, until) => {
            store.set(&bytes(path), value.as_ref().map(bytes), expiry(*until), NOW)
        }
        Step::Create(path, value, unique) => {
            store.create(&bytes(path), Some(bytes(value)), *unique, expiry(None), NOW)
        }
        Step::Update(path, value, until) => store.update(&bytes(path), bytes(value), expiry(*until), NOW),
        Step::Swap(path, before, after) => {
            store.compare_and_swap(&bytes(path), &condition(before), bytes(after), expiry(None), NOW)
        }
        Step::Delete(path, dir, recursive) => store.delete(&bytes(path), *dir, *recursive, NOW),
        Step::CompareAndDelete(path, before) => {
            store.compare_and_delete(&bytes(path), &condition(before), NOW)
        }
        Step::Expire(now) => {
            store.expire(*now);
            return Ok(());
        }
    };
    done.map(drop).map_err(|error| error.code)
}

proptest! {
    #[test]
    fn the_store_is_as_its_model(steps in steps()) {
        let mut store = Store::default();
        let mut model = Model { index: store.index(), ..Model::default() };
        // A recursive stream reports every change, in order.
        let (watcher, _) = store.watch(&Bytes::from_static(b"/"), true, true, 0).unwrap();
        let start = store.index();
        let mut reported = 0;
        for step in &steps {
            prop_assert_eq!(apply(&mut store, step), model.step(step), "{:?}", step);
            prop_assert_eq!(store.index(), model.index, "{:?}", step);
            let root = store.get(&Bytes::from_static(b"/"), true, NOW).unwrap().node;
            let mut have = BTreeMap::new();
            flat(&root, &mut have);
            prop_assert_eq!(&have, &model.things, "{:?}", step);
            reported += store.take_notices().iter().filter(|notice| notice.watcher == watcher).count() as u64;
        }
        prop_assert_eq!(reported, store.index() - start);
        // The history has each change.
        for index in start + 1..=store.index() {
            let (_, past) = store.watch(&Bytes::from_static(b"/"), true, false, index).unwrap();
            let mark = format!("\"modifiedIndex\":{index}");
            prop_assert!(past.is_some_and(|past| String::from_utf8_lossy(&past).contains(&mark)));
        }
        // Removed keys leave no expiry behind.
        for key in ["/a", "/b", "/c"] {
            let _ = store.delete(&Bytes::from(key), true, true, NOW);
        }
        let root = store.get(&Bytes::from_static(b"/"), true, NOW).unwrap().node;
        prop_assert!(root.nodes.is_empty());
        prop_assert_eq!(store.next_expiry(), None);
    }
}
