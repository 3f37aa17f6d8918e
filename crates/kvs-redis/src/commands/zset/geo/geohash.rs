//! Points on the globe, and the scores that store them.
//!
//! A grid of depth `d` has 2^d columns and 2^d rows. A cell's geohash interleaves the bits of its column and row, and a
//! point's score is its geohash at depth 26. The points of any coarser cell therefore form one range of scores.

use std::ops::Range;

/// The depth of a score. Its cells are about 60 cm wide.
pub(super) const DEPTH_MAX: u32 = 26;
/// The radius of the sphere on which Redis measures.
pub(super) const EARTH_RADIUS_METERS: f64 = 6_372_797.560_856;

const LONGITUDE: Axis = Axis { max: 180.0 };
/// The latitudes of the Web Mercator projection.
const LATITUDE: Axis = Axis { max: 85.051_128_78 };
/// The latitudes of a standard geohash.
const FULL_LATITUDE: Axis = Axis { max: 90.0 };
const BASE_32: &str = "0123456789bcdefghjkmnpqrstuvwxyz";

/// The degrees from `-max` to `max`.
struct Axis {
    max: f64,
}

impl Axis {
    /// Returns the column or row of `degrees`. As in Redis, that of `max` is just outside the grid.
    fn index(&self, degrees: f64, depth: u32) -> u32 {
        ((degrees + self.max) / (2.0 * self.max) * f64::from(1_u32 << depth)) as u32
    }

    fn span(&self, index: u32, depth: u32) -> Range<f64> {
        let edge = |index: f64| index / f64::from(1_u32 << depth) * (2.0 * self.max) - self.max;
        edge(index.into())..edge(f64::from(index) + 1.0)
    }

    fn middle(&self, index: u32) -> f64 {
        let Range { start, end } = self.span(index, DEPTH_MAX);
        ((start + end) / 2.0).min(self.max)
    }
}

/// A position in degrees.
#[derive(Clone, Copy)]
pub(super) struct Point {
    pub(super) longitude: f64,
    pub(super) latitude: f64,
}

impl Point {
    /// Returns `None` for a position that no score can store.
    pub(super) fn new(longitude: f64, latitude: f64) -> Option<Self> {
        let is_valid = longitude.abs() <= LONGITUDE.max && latitude.abs() <= LATITUDE.max;
        is_valid.then_some(Self { longitude, latitude })
    }

    /// Returns the center of a score's cell. Any score yields a valid point.
    pub(super) fn of_score(score: f64) -> Self {
        let hash = score as i64 as u64;
        let (column, row) = (even_bits(hash >> 1), even_bits(hash));
        Self { longitude: LONGITUDE.middle(column), latitude: LATITUDE.middle(row) }
    }

    pub(super) fn score(self) -> f64 {
        self.cell(DEPTH_MAX).hash() as f64
    }

    pub(super) fn cell(self, depth: u32) -> Cell {
        let column = LONGITUDE.index(self.longitude, depth);
        Cell { column, row: LATITUDE.index(self.latitude, depth), depth }
    }

    /// Returns the standard geohash of 11 characters. A score has too few bits for the last one, which is always `0`.
    pub(super) fn geohash(self) -> String {
        let row = FULL_LATITUDE.index(self.latitude, DEPTH_MAX);
        let hash = Cell { row, ..self.cell(DEPTH_MAX) }.hash();
        let digits = (1..=10).map(|n| (hash >> (2 * DEPTH_MAX - 5 * n)) as usize % 32);
        digits.chain([0]).filter_map(|digit| BASE_32.get(digit..=digit)).collect()
    }

    /// Returns the great-circle distance, by the haversine formula.
    pub(super) fn meters_to(self, other: Self) -> f64 {
        let (from, to) = (self.latitude.to_radians(), other.latitude.to_radians());
        let east = ((other.longitude.to_radians() - self.longitude.to_radians()) / 2.0).sin();
        if east == 0.0 {
            return EARTH_RADIUS_METERS * (to - from).abs();
        }
        let north = ((to - from) / 2.0).sin();
        let haversine = north * north + from.cos() * to.cos() * east * east;
        2.0 * EARTH_RADIUS_METERS * haversine.min(1.0).sqrt().asin()
    }
}

/// A cell of the grid.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Cell {
    column: u32,
    row: u32,
    depth: u32,
}

impl Cell {
    fn hash(self) -> u64 {
        (spread_bits(self.column) << 1) | spread_bits(self.row)
    }

    /// Returns the scores of the points in this cell.
    pub(super) fn scores(self) -> Range<f64> {
        let (hash, shift) = (self.hash(), 2 * (DEPTH_MAX - self.depth));
        (hash << shift) as f64..((hash + 1) << shift) as f64
    }

    pub(super) fn longitudes(self) -> Range<f64> {
        LONGITUDE.span(self.column, self.depth)
    }

    pub(super) fn latitudes(self) -> Range<f64> {
        LATITUDE.span(self.row, self.depth)
    }

    /// Returns the cell at an offset. The grid wraps around at its edges.
    pub(super) fn neighbor(self, east: i32, north: i32) -> Self {
        let step = |index: u32, by| match by {
            0 => index,
            _ => index.wrapping_add_signed(by) % (1 << self.depth),
        };
        Self { column: step(self.column, east), row: step(self.row, north), ..self }
    }
}

/// Moves each bit `n` to the position `2n`.
fn spread_bits(bits: u32) -> u64 {
    (0..32).map(|n| (u64::from(bits) & (1 << n)) << n).sum()
}

/// The inverse of [`spread_bits`].
fn even_bits(bits: u64) -> u32 {
    (0..32).map(|n| (bits >> n) as u32 & (1 << n)).sum()
}
