//! Geometric functions and operators.

mod entries;

pub(super) use entries::{BOXES, CIRCLES, LINES, PATHS, POINTS, POLYGONS, POSITIONS};
