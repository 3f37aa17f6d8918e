//! The area of a search, and the cells that cover it.
//!
//! A search reads the cell of its center and up to eight neighbors, from a grid whose cells are about as large as the area.
//! The grid and the order of the cells are those of Redis, because they decide the order of an unsorted reply and the
//! result of `COUNT … ANY`.

use std::ops::Range;

use super::geohash::{Cell, DEPTH_MAX, EARTH_RADIUS_METERS, Point};

const HALF_EQUATOR_METERS: f64 = 20_037_726.37;
/// The latitudes beyond which cells are so narrow that a search uses the next coarser grid.
const POLAR_LATITUDES: [f64; 2] = [66.0, 80.0];
/// The offsets of the cells to the east and to the north, in the order of the search.
const OFFSETS: [(i32, i32); 9] =
    [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)];

/// A shape, with its size in meters.
#[derive(Clone, Copy)]
pub(super) enum Shape {
    Circle { radius: f64 },
    Box { half_width: f64, half_height: f64 },
}

#[derive(Clone, Copy)]
pub(super) struct Area {
    pub(super) center: Point,
    pub(super) shape: Shape,
}

impl Area {
    /// Returns the distance from the center to `point`, if the area contains that point.
    pub(super) fn meters_if_inside(self, point: Point) -> Option<f64> {
        let center = self.center;
        match self.shape {
            Shape::Circle { radius } => Some(center.meters_to(point)).filter(|it| *it <= radius),
            Shape::Box { half_width, half_height } => {
                let corner = Point { latitude: point.latitude, ..center };
                (center.meters_to(corner) <= half_height && point.meters_to(corner) <= half_width)
                    .then(|| center.meters_to(point))
            }
        }
    }

    /// Returns the cells to search, each once.
    pub(super) fn cells(self) -> Vec<Cell> {
        let (longitudes, latitudes) = self.bounds();
        let mut depth = self.depth();
        let middle = self.center.cell(depth);
        let (low, high) = (middle.neighbor(-1, -1), middle.neighbor(1, 1));
        let is_too_fine = low.longitudes().start > longitudes.start
            || low.latitudes().start > latitudes.start
            || high.longitudes().end < longitudes.end
            || high.latitudes().end < latitudes.end;
        if is_too_fine && depth > 1 {
            depth -= 1;
        }
        let (middle, mut cells) = (self.center.cell(depth), Vec::new());
        for (east, north) in OFFSETS {
            let is_reached = reaches(&longitudes, middle.longitudes(), east)
                && reaches(&latitudes, middle.latitudes(), north);
            let cell = middle.neighbor(east, north);
            if (is_reached || depth == 1) && !cells.contains(&cell) {
                cells.push(cell);
            }
        }
        cells
    }

    /// Estimates the depth of the finest grid in which nine cells cover the area.
    fn depth(self) -> u32 {
        let radius = match self.shape {
            Shape::Circle { radius } => radius,
            Shape::Box { half_width, half_height } => half_width.hypot(half_height),
        };
        let doublings = (1..32).take_while(|n| radius * 2_f64.powi(*n) < HALF_EQUATOR_METERS);
        let polar = POLAR_LATITUDES.iter().filter(|it| self.center.latitude.abs() > **it);
        (doublings.count().saturating_sub(polar.count()) as u32).clamp(1, DEPTH_MAX)
    }

    /// Returns the longitudes and latitudes of the bounding box.
    fn bounds(self) -> (Range<f64>, Range<f64>) {
        let (half_width, half_height) = match self.shape {
            Shape::Circle { radius } => (radius, radius),
            Shape::Box { half_width, half_height } => (half_width, half_height),
        };
        let Point { longitude, latitude } = self.center;
        let north = (half_height / EARTH_RADIUS_METERS).to_degrees();
        // The edge that is nearer to a pole spans more degrees.
        let scale = (latitude.abs() + north).to_radians().cos();
        let east = (half_width / EARTH_RADIUS_METERS / scale).to_degrees();
        (longitude - east..longitude + east, latitude - north..latitude + north)
    }
}

/// Returns whether `bounds` reach the cell at `offset` from the `middle` one, along one axis.
fn reaches(bounds: &Range<f64>, middle: Range<f64>, offset: i32) -> bool {
    match offset {
        ..0 => bounds.start <= middle.start,
        0 => true,
        1.. => bounds.end >= middle.end,
    }
}
