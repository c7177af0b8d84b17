//! `earthdistance`: distances on a spherical Earth.
//!
//! A value of the domain `earth` is a point of three dimensions, in meters from the center. `<@>` takes longitudes and latitudes, and returns miles.

use std::f64::consts::{PI, TAU};

use super::cubes::{cube, datum, distance, enlarged};
use crate::error::{Result, SqlState};
use crate::functions::args::{Entry, err, f8, mismatch, s};
use crate::functions::compare::float_order;
use crate::types::other::cube::Cube;
use crate::types::other::shapes::{Point, Shape};
use crate::types::{DataType, Datum, Other, own};

const RADIUS_METERS: f64 = 6_378_168.0;
const RADIUS_MILES: f64 = 3_958.747_716;
const RADIANS_PER_DEGREE: f64 = PI / 180.0;
/// The constraint `on_surface` allows this relative deviation from the radius.
const SURFACE_TOLERANCE: f64 = 1e-6;

/// The distance along the surface between two points that are `secant` apart in a straight line.
fn great_circle(secant: f64) -> f64 {
    let sine = secant / (2.0 * RADIUS_METERS);
    if secant < 0.0 {
        0.0
    } else if float_order(sine, 1.0).is_gt() {
        PI * RADIUS_METERS
    } else {
        2.0 * RADIUS_METERS * sine.asin()
    }
}

/// The inverse of [`great_circle`].
fn secant(arc: f64) -> f64 {
    if arc < 0.0 {
        0.0
    } else if float_order(arc / RADIUS_METERS, PI).is_gt() {
        2.0 * RADIUS_METERS
    } else {
        2.0 * RADIUS_METERS * (arc / (2.0 * RADIUS_METERS)).sin()
    }
}

fn location(latitude: f64, longitude: f64) -> Result<Cube> {
    if latitude.is_infinite() || longitude.is_infinite() {
        return err(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "input is out of range");
    }
    let (latitude, longitude) = (latitude * RADIANS_PER_DEGREE, longitude * RADIANS_PER_DEGREE);
    let from_axis = RADIUS_METERS * latitude.cos();
    let point = Cube::point(vec![from_axis * longitude.cos(), from_axis * longitude.sin(), RADIUS_METERS * latitude.sin()]);
    if (distance(&point, &Cube::point(vec![])) / RADIUS_METERS - 1.0).abs() < SURFACE_TOLERANCE {
        return Ok(point);
    }
    // A leaseholder has no catalog to ask for the name.
    let domain = own::type_name(DataType::EARTH).unwrap_or_else(|| "earth".into());
    err(SqlState::CHECK_VIOLATION, format!("value for domain {domain} violates check constraint \"on_surface\""))
}

fn latitude(location: &Cube) -> f64 {
    let sine = location.low(2) / RADIUS_METERS;
    if sine < -1.0 {
        -90.0
    } else if float_order(sine, 1.0).is_gt() {
        90.0
    } else {
        sine.asin() / RADIANS_PER_DEGREE
    }
}

fn longitude(location: &Cube) -> f64 {
    location.low(1).atan2(location.low(0)) / RADIANS_PER_DEGREE
}

fn point(value: &Datum) -> Result<&Point> {
    match value {
        Datum::Other(other) if let Other::Shape(Shape::Point(point)) = &**other => Ok(point),
        _ => Err(mismatch("point", value)),
    }
}

/// The haversine formula. `x` is the longitude and `y` the latitude, in degrees.
fn miles_between(a: &Point, b: &Point) -> f64 {
    let radians = |degrees: f64| degrees / 360.0 * TAU;
    let apart = (radians(a.x) - radians(b.x)).abs();
    let across = (if apart > PI { TAU - apart } else { apart } / 2.0).sin();
    let along = ((radians(a.y) - radians(b.y)).abs() / 2.0).sin();
    let sine = (along * along + radians(a.y).cos() * radians(b.y).cos() * across * across).sqrt();
    2.0 * RADIUS_MILES * sine.clamp(0.0, 1.0).asin()
}

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("earth", |_, _| Ok(Datum::Float8(RADIUS_METERS))),
    s("sec_to_gc", |_, x| Ok(Datum::Float8(great_circle(f8(&x[0])?)))),
    s("gc_to_sec", |_, x| Ok(Datum::Float8(secant(f8(&x[0])?)))),
    s("ll_to_earth", |_, x| location(f8(&x[0])?, f8(&x[1])?).map(datum)),
    s("latitude", |_, x| Ok(Datum::Float8(latitude(cube(&x[0])?)))),
    s("longitude", |_, x| Ok(Datum::Float8(longitude(cube(&x[0])?)))),
    s("earth_distance", |_, x| Ok(Datum::Float8(great_circle(distance(cube(&x[0])?, cube(&x[1])?))))),
    s("earth_box", |_, x| Ok(datum(enlarged(cube(&x[0])?, secant(f8(&x[1])?), 3)))),
    s("geo_distance", |_, x| Ok(Datum::Float8(miles_between(point(&x[0])?, point(&x[1])?)))),
];
