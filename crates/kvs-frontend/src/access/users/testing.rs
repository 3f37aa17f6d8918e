//! Creates users for the tests of the front ends.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "a test with invalid rules fails")]

use std::sync::Arc;

use super::list::UserList;
use super::{Categories, CommandInfo, User, Users};

/// Changes a user. The rules may name any command, which then counts as one of both `@read` and `@write`.
fn set_any(list: &mut UserList, name: &str, rules: &str) {
    let rules = Vec::from_iter(rules.split_whitespace());
    let named = rules.iter().filter_map(|rule| rule.strip_prefix(['+', '-']));
    let catalog = named.map(|text| {
        let (name, subcommand) =
            text.split_once('|').map_or((text, None), |(name, rest)| (name, Some(rest.as_bytes())));
        let categories = Categories::READ | Categories::WRITE;
        CommandInfo { name, subcommand, categories, is_basic: false }
    });
    list.set(name.as_bytes(), &rules, &Vec::from_iter(catalog)).unwrap();
}

impl User {
    pub fn with_rules(name: &str, rules: &str) -> Arc<Self> {
        let mut list = UserList::default();
        set_any(&mut list, name, rules);
        list.users[name].clone()
    }
}

impl Users {
    /// Changes a user on this node only.
    pub fn set_for_test(&self, name: &str, rules: &str) {
        let mut list = UserList::clone(&self.list());
        set_any(&mut list, name, rules);
        self.set_list(Some(list));
    }

    /// Forgets the users, like a new node that can't reach the ring.
    pub fn forget_for_test(&self) {
        self.set_list(None);
    }

    pub fn remove_for_test(&self, name: &str) {
        let mut list = UserList::clone(&self.list());
        list.remove(&[name]).unwrap();
        self.set_list(Some(list));
    }
}
