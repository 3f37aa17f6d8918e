//! Nodes on loopback: they keep the contract of a store, and what goes wrong with one harms no other.

#![cfg(test)]

mod clocks;
mod collecting;
mod conforming;
mod entities;
mod growing;
mod joining;
mod moved;
mod old_folder;
mod recovering;
mod refused;
mod restarting;
mod saving;
mod snapshots;
mod support;
mod upgrade;
mod wiped;
