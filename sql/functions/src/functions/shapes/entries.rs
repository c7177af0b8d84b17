//! The tables of this topic.

use std::sync::Arc;

use crate::error::Result;
use crate::functions::args::{Entry, f8, i4, invalid, mismatch, s};
use crate::functions::float::{add, divide, multiply};
use crate::types::other::geometry::{self, *};
use crate::types::other::shapes::{Point, Shape, boxed, close, greater, lesser, line_through, slope};
use crate::types::{Datum, Other};

macro_rules! getters {
    ($($name:ident -> $type:ty, $what:literal { $pattern:pat => $value:expr })*) => {
        $(fn $name(d: &Datum) -> Result<$type> {
            match d {
                Datum::Other(o) if let Other::Shape($pattern) = &**o => Ok($value),
                _ => Err(mismatch($what, d)),
            }
        })*
    };
}

getters! {
    pt -> Point, "point" { Shape::Point(p) => *p }
    seg -> &Segment, "lseg" { Shape::Segment(p) => p }
    bx -> &[Point; 2], "box" { Shape::Box(p) => p }
    poly -> &Arc<[Point]>, "polygon" { Shape::Polygon(p) => p }
    ln -> &Line, "line" { Shape::Line(l) => l }
    circ -> (Point, f64), "circle" { Shape::Circle(p, r) => (*p, *r) }
    path -> (bool, &Arc<[Point]>), "path" { Shape::Path { closed, points } => (*closed, points) }
}

fn made(shape: Shape) -> Datum {
    Other::Shape(shape).into()
}
fn point(p: Point) -> Datum {
    made(Shape::Point(p))
}
fn maybe(p: Option<Point>) -> Datum {
    p.map_or(Datum::Null, point)
}
fn truth(b: bool) -> Result<Datum> {
    Ok(Datum::Bool(b))
}
fn number(f: f64) -> Result<Datum> {
    Ok(Datum::Float8(f))
}

/// The functions behind casts.
fn cast(x: &[Datum], to: u32) -> Result<Datum> {
    let converted = match &x[0] {
        Datum::Other(o) if let Other::Shape(shape) = &**o => geometry::cast(shape, crate::types::DataType(to)),
        _ => None,
    };
    converted.unwrap_or_else(|| Err(mismatch("a shape", &x[0])))
}

fn plus(a: Point, b: Point) -> Result<Point> {
    Ok(Point { x: add(a.x, b.x)?, y: add(a.y, b.y)? })
}
fn minus(a: Point, b: Point) -> Result<Point> {
    Ok(Point { x: add(a.x, -b.x)?, y: add(a.y, -b.y)? })
}
/// Turned and stretched, as complex numbers multiply.
fn times(a: Point, b: Point) -> Result<Point> {
    let x = add(multiply(a.x, b.x)?, -multiply(a.y, b.y)?)?;
    Ok(Point { x, y: add(multiply(a.x, b.y)?, multiply(a.y, b.x)?)? })
}
fn over(a: Point, b: Point) -> Result<Point> {
    let square = add(multiply(b.x, b.x)?, multiply(b.y, b.y)?)?;
    let x = divide(add(multiply(a.x, b.x)?, multiply(a.y, b.y)?)?, square)?;
    Ok(Point { x, y: divide(add(multiply(a.y, b.x)?, -multiply(a.x, b.y)?)?, square)? })
}
/// How far a point is from the origin.
fn away(p: Point) -> Result<f64> {
    let away = geometry::length(p.x, p.y);
    if away.is_infinite() && p.x.is_finite() && p.y.is_finite() { multiply(f64::MAX, 2.0) } else { Ok(away) }
}

pub(in crate::functions) const POINTS: &[Entry] = &[
    s("construct_point", |_, x| Ok(point(Point { x: f8(&x[0])?, y: f8(&x[1])? }))),
    s("point_eq", |_, x| truth(same(pt(&x[0])?, pt(&x[1])?))),
    s("point_ne", |_, x| truth(!same(pt(&x[0])?, pt(&x[1])?))),
    s("point_left", |_, x| truth(less(pt(&x[0])?.x, pt(&x[1])?.x))),
    s("point_right", |_, x| truth(less(pt(&x[1])?.x, pt(&x[0])?.x))),
    s("point_above", |_, x| truth(less(pt(&x[1])?.y, pt(&x[0])?.y))),
    s("point_below", |_, x| truth(less(pt(&x[0])?.y, pt(&x[1])?.y))),
    s("point_vert", |_, x| truth(close(pt(&x[0])?.x, pt(&x[1])?.x))),
    s("point_horiz", |_, x| truth(close(pt(&x[0])?.y, pt(&x[1])?.y))),
    s("point_add", |_, x| plus(pt(&x[0])?, pt(&x[1])?).map(point)),
    s("point_sub", |_, x| minus(pt(&x[0])?, pt(&x[1])?).map(point)),
    s("point_mul", |_, x| times(pt(&x[0])?, pt(&x[1])?).map(point)),
    s("point_div", |_, x| over(pt(&x[0])?, pt(&x[1])?).map(point)),
    s("point_distance", |_, x| minus(pt(&x[0])?, pt(&x[1])?).and_then(away).and_then(number)),
    s("point_slope", |_, x| number(slope(pt(&x[0])?, pt(&x[1])?))),
    s("point_box", |_, x| cast(x, 603)),
    s("points_box", |_, x| Ok(made(Shape::Box(boxed(pt(&x[0])?, pt(&x[1])?))))),
    s("on_pb", |_, x| truth(in_box(pt(&x[0])?, bx(&x[1])?))),
    s("on_pl", |_, x| truth(on_line(pt(&x[0])?, ln(&x[1])?))),
    s("on_ps", |_, x| truth(on_segment(pt(&x[0])?, seg(&x[1])?))),
    s("on_ppath", |_, x| truth(on_path(pt(&x[0])?, path(&x[1])?))),
    s("path_contain_pt(path,point)", |_, x| truth(on_path(pt(&x[1])?, path(&x[0])?))),
    s("pt_contained_circle", |_, x| truth(in_circle(pt(&x[0])?, circ(&x[1])?))),
    s("pt_contained_poly", |_, x| truth(inside(pt(&x[0])?, poly(&x[1])?) != 0)),
    s("dist_pl", |_, x| number(to_line(pt(&x[0])?, ln(&x[1])?))),
    s("dist_lp", |_, x| number(to_line(pt(&x[1])?, ln(&x[0])?))),
    s("dist_ps", |_, x| number(to_segment(pt(&x[0])?, seg(&x[1])?))),
    s("dist_sp", |_, x| number(to_segment(pt(&x[1])?, seg(&x[0])?))),
    s("dist_pb", |_, x| number(next_in_box(bx(&x[1])?, pt(&x[0])?).1)),
    s("dist_bp", |_, x| number(next_in_box(bx(&x[0])?, pt(&x[1])?).1)),
    s("dist_ppath", |_, x| number(to_path(pt(&x[0])?, path(&x[1])?))),
    s("dist_pathp", |_, x| number(to_path(pt(&x[1])?, path(&x[0])?))),
    s("dist_pc", |_, x| number(to_circle(pt(&x[0])?, circ(&x[1])?))),
    s("dist_cpoint", |_, x| number(to_circle(pt(&x[1])?, circ(&x[0])?))),
    s("dist_ppoly", |_, x| number(to_polygon(pt(&x[0])?, poly(&x[1])?))),
    s("dist_polyp", |_, x| number(to_polygon(pt(&x[1])?, poly(&x[0])?))),
    s("close_pl", |_, x| Ok(next(next_on_line(ln(&x[1])?, pt(&x[0])?)))),
    s("close_ps", |_, x| Ok(next(next_on_segment(seg(&x[1])?, pt(&x[0])?)))),
    s("close_pb", |_, x| Ok(next(next_in_box(bx(&x[1])?, pt(&x[0])?)))),
];

fn on_path(p: Point, (closed, points): (bool, &Arc<[Point]>)) -> bool {
    if closed { inside(p, points) != 0 } else { edges(points, false).any(|e| on_segment(p, &e)) }
}
fn in_circle(p: Point, (center, radius): (Point, f64)) -> bool {
    distance(center, p) <= radius
}
/// The point next to something; there is none if it is no distance away that is a number.
fn next((point, distance): (Point, f64)) -> Datum {
    if distance.is_nan() { Datum::Null } else { self::point(point) }
}
fn to_line(p: Point, l: &Line) -> f64 {
    next_on_line(l, p).1
}
fn to_segment(p: Point, s: &Segment) -> f64 {
    next_on_segment(s, p).1
}
fn to_path(p: Point, (closed, points): (bool, &Arc<[Point]>)) -> f64 {
    least(edges(points, closed).map(|e| to_segment(p, &e))).unwrap_or(0.0)
}
fn to_circle(p: Point, (center, radius): (Point, f64)) -> f64 {
    beyond(distance(p, center), radius)
}
fn to_polygon(p: Point, points: &Arc<[Point]>) -> f64 {
    if inside(p, points) != 0 { 0.0 } else { to_path(p, (true, points)) }
}

fn length(s: &Segment) -> f64 {
    distance(s[0], s[1])
}
fn steep(s: &Segment) -> f64 {
    slope(s[0], s[1])
}
fn right_angle(l: &Line, m: &Line) -> bool {
    if zero(l[0]) {
        zero(m[1])
    } else if zero(m[0]) {
        zero(l[1])
    } else if zero(l[1]) {
        zero(m[0])
    } else if zero(m[1]) {
        zero(l[0])
    } else {
        close((l[0] * m[0]) / (l[1] * m[1]), -1.0)
    }
}
/// How much one line's numbers are of the other's.
fn ratio(l: &Line, m: &Line) -> f64 {
    (0..3).find(|i| !zero(m[*i])).map_or(1.0, |i| l[i] / m[i])
}

pub(in crate::functions) const LINES: &[Entry] = &[
    s("lseg_construct", |_, x| Ok(made(Shape::Segment([pt(&x[0])?, pt(&x[1])?])))),
    s("lseg_length", |_, x| number(length(seg(&x[0])?))),
    s("lseg_center", |_, x| cast(x, 600)),
    s("lseg_parallel", |_, x| truth(close(steep(seg(&x[0])?), steep(seg(&x[1])?)))),
    s("lseg_perp", |_, x| seg(&x[1]).and_then(|s| truth(close(steep(seg(&x[0])?), upright(s[0], s[1]))))),
    s("lseg_vertical", |_, x| seg(&x[0]).and_then(|s| truth(close(s[0].x, s[1].x)))),
    s("lseg_horizontal", |_, x| seg(&x[0]).and_then(|s| truth(close(s[0].y, s[1].y)))),
    s("lseg_eq", |_, x| same_segment(x).map(Datum::Bool)),
    s("lseg_ne", |_, x| same_segment(x).map(|b| Datum::Bool(!b))),
    s("lseg_lt", |_, x| truth(less(length(seg(&x[0])?), length(seg(&x[1])?)))),
    s("lseg_le", |_, x| truth(at_most(length(seg(&x[0])?), length(seg(&x[1])?)))),
    s("lseg_gt", |_, x| truth(less(length(seg(&x[1])?), length(seg(&x[0])?)))),
    s("lseg_ge", |_, x| truth(at_most(length(seg(&x[1])?), length(seg(&x[0])?)))),
    s("lseg_intersect", |_, x| truth(segments_cross(seg(&x[0])?, seg(&x[1])?).is_some())),
    s("lseg_interpt", |_, x| Ok(maybe(segments_cross(seg(&x[0])?, seg(&x[1])?)))),
    s("lseg_distance", |_, x| number(next_of_segments(seg(&x[1])?, seg(&x[0])?).1)),
    s("close_lseg", |_, x| {
        let (a, b) = (seg(&x[0])?, seg(&x[1])?);
        Ok(if steep(a) == steep(b) { Datum::Null } else { next(next_of_segments(a, b)) })
    }),
    s("on_sb", |_, x| seg(&x[0]).and_then(|s| truth(in_box(s[0], bx(&x[1])?) && in_box(s[1], bx(&x[1])?)))),
    s("on_sl", |_, x| seg(&x[0]).and_then(|s| truth(on_line(s[0], ln(&x[1])?) && on_line(s[1], ln(&x[1])?)))),
    s("inter_sl", |_, x| truth(segment_on_line(seg(&x[0])?, ln(&x[1])?).is_some())),
    s("inter_sb", |_, x| truth(box_and_segment(bx(&x[1])?, seg(&x[0])?).1 == 0.0)),
    s("inter_lb", |_, x| {
        let (l, b) = (ln(&x[0])?, bx(&x[1])?);
        truth(sides(b).iter().any(|side| segment_on_line(side, l).is_some()))
    }),
    s("dist_sl", |_, x| number(next_to_line(seg(&x[0])?, ln(&x[1])?).1)),
    s("dist_ls", |_, x| number(next_to_line(seg(&x[1])?, ln(&x[0])?).1)),
    s("dist_sb", |_, x| number(box_and_segment(bx(&x[1])?, seg(&x[0])?).1)),
    s("dist_bs", |_, x| number(box_and_segment(bx(&x[0])?, seg(&x[1])?).1)),
    s("close_sb", |_, x| Ok(next(box_and_segment(bx(&x[1])?, seg(&x[0])?)))),
    s("close_ls", |_, x| {
        let (l, s) = (ln(&x[0])?, seg(&x[1])?);
        Ok(if steep(s) == line_slope(l) { Datum::Null } else { next(next_to_line(s, l)) })
    }),
    s("line_construct_pp", |_, x| {
        let (a, b) = (pt(&x[0])?, pt(&x[1])?);
        if same(a, b) {
            return Err(invalid("invalid line specification: must be two distinct points"));
        }
        Ok(made(Shape::Line(line_through(a, slope(a, b)))))
    }),
    s("line_intersect", |_, x| truth(crossing(ln(&x[0])?, ln(&x[1])?).is_some())),
    s("line_interpt", |_, x| Ok(maybe(crossing(ln(&x[0])?, ln(&x[1])?)))),
    s("line_parallel", |_, x| truth(crossing(ln(&x[0])?, ln(&x[1])?).is_none())),
    s("line_perp", |_, x| truth(right_angle(ln(&x[0])?, ln(&x[1])?))),
    s("line_vertical", |_, x| truth(zero(ln(&x[0])?[1]))),
    s("line_horizontal", |_, x| truth(zero(ln(&x[0])?[0]))),
    s("line_eq", |_, x| {
        let (l, m) = (ln(&x[0])?, ln(&x[1])?);
        if l.iter().chain(m).any(|n| n.is_nan()) {
            return truth((0..3).all(|i| identical(l[i], m[i])));
        }
        let ratio = ratio(l, m);
        truth((0..3).all(|i| close(l[i], ratio * m[i])))
    }),
    s("line_distance", |_, x| {
        let (l, m) = (ln(&x[0])?, ln(&x[1])?);
        if crossing(l, m).is_some() {
            return number(0.0);
        }
        let counts = |i: usize| [l[i], m[i]].iter().all(|n| !zero(*n) && !n.is_nan());
        let ratio = (0..2).find(|i| counts(*i)).map_or(1.0, |i| l[i] / m[i]);
        number((l[2] - ratio * m[2]).abs() / geometry::length(l[0], l[1]))
    }),
];

fn same_segment(x: &[Datum]) -> Result<bool> {
    let (a, b) = (seg(&x[0])?, seg(&x[1])?);
    Ok(same(a[0], b[0]) && same(a[1], b[1]))
}

fn area(b: &[Point; 2]) -> f64 {
    (b[0].x - b[1].x) * (b[0].y - b[1].y)
}
/// A box with a change made to both corners.
fn each_corner(b: &Datum, change: impl Fn(Point) -> Result<Point>) -> Result<Datum> {
    let b = bx(b)?;
    Ok(made(Shape::Box(boxed(change(b[0])?, change(b[1])?))))
}

/// The relations of position that boxes, polygons and circles have: by their outermost points (high, low).
macro_rules! positions {
    ($of:expr, $less:expr, $at_most:expr; $left:literal $overleft:literal $right:literal $overright:literal $below:literal $overbelow:literal $above:literal $overabove:literal) => {
        [
            s($left, |_, x| truth($less($of(&x[0])?[0].x, $of(&x[1])?[1].x))),
            s($overleft, |_, x| truth($at_most($of(&x[0])?[0].x, $of(&x[1])?[0].x))),
            s($right, |_, x| truth($less($of(&x[1])?[0].x, $of(&x[0])?[1].x))),
            s($overright, |_, x| truth($at_most($of(&x[1])?[1].x, $of(&x[0])?[1].x))),
            s($below, |_, x| truth($less($of(&x[0])?[0].y, $of(&x[1])?[1].y))),
            s($overbelow, |_, x| truth($at_most($of(&x[0])?[0].y, $of(&x[1])?[0].y))),
            s($above, |_, x| truth($less($of(&x[1])?[0].y, $of(&x[0])?[1].y))),
            s($overabove, |_, x| truth($at_most($of(&x[1])?[1].y, $of(&x[0])?[1].y))),
        ]
    };
}

/// Polygons are compared without a tolerance.
fn f64_less(a: f64, b: f64) -> bool {
    a < b
}
fn f64_at_most(a: f64, b: f64) -> bool {
    a <= b
}

/// The outermost points of a box, a polygon or a circle.
fn extent(d: &Datum) -> Result<[Point; 2]> {
    match d {
        Datum::Other(o) if let Other::Shape(shape) = &**o => match shape {
            Shape::Box(b) => Ok(*b),
            Shape::Polygon(points) => Ok(bounds(points)),
            Shape::Circle(c, r) => Ok([Point { x: c.x + r, y: c.y + r }, Point { x: c.x - r, y: c.y - r }]),
            _ => Err(mismatch("a shape with an extent", d)),
        },
        _ => Err(mismatch("a shape with an extent", d)),
    }
}

const BOX_POSITIONS: [Entry; 8] = positions!(extent, less, at_most; "box_left" "box_overleft" "box_right" "box_overright" "box_below" "box_overbelow" "box_above" "box_overabove");
const POLYGON_POSITIONS: [Entry; 8] = positions!(extent, f64_less, f64_at_most; "poly_left" "poly_overleft" "poly_right" "poly_overright" "poly_below" "poly_overbelow" "poly_above" "poly_overabove");
const CIRCLE_POSITIONS: [Entry; 8] = positions!(extent, less, at_most;
    "circle_left" "circle_overleft" "circle_right" "circle_overright" "circle_below" "circle_overbelow" "circle_above" "circle_overabove");

/// All of these relations.
pub(in crate::functions) const POSITIONS: &[&[Entry]] = &[&BOX_POSITIONS, &POLYGON_POSITIONS, &CIRCLE_POSITIONS];

pub(in crate::functions) const BOXES: &[Entry] = &[
    s("box_same", |_, x| truth(same(bx(&x[0])?[0], bx(&x[1])?[0]) && same(bx(&x[0])?[1], bx(&x[1])?[1]))),
    s("box_eq", |_, x| truth(close(area(bx(&x[0])?), area(bx(&x[1])?)))),
    s("box_lt", |_, x| truth(less(area(bx(&x[0])?), area(bx(&x[1])?)))),
    s("box_le", |_, x| truth(at_most(area(bx(&x[0])?), area(bx(&x[1])?)))),
    s("box_gt", |_, x| truth(less(area(bx(&x[1])?), area(bx(&x[0])?)))),
    s("box_ge", |_, x| truth(at_most(area(bx(&x[1])?), area(bx(&x[0])?)))),
    s("box_overlap", |_, x| truth(boxes_overlap(bx(&x[0])?, bx(&x[1])?))),
    s("box_contain", |_, x| truth(box_holds(bx(&x[0])?, bx(&x[1])?))),
    s("box_contained", |_, x| truth(box_holds(bx(&x[1])?, bx(&x[0])?))),
    s("box_contain_pt", |_, x| truth(in_box(pt(&x[1])?, bx(&x[0])?))),
    s("box_below_eq", |_, x| truth(at_most(bx(&x[0])?[0].y, bx(&x[1])?[1].y))),
    s("box_above_eq", |_, x| truth(at_most(bx(&x[1])?[0].y, bx(&x[0])?[1].y))),
    s("box_area", |_, x| number(area(bx(&x[0])?))),
    s("box_width", |_, x| bx(&x[0]).and_then(|b| number(b[0].x - b[1].x))),
    s("box_height", |_, x| bx(&x[0]).and_then(|b| number(b[0].y - b[1].y))),
    s("box_center", |_, x| cast(x, 600)),
    s("box_distance", |_, x| {
        let (a, b) = (bx(&x[0])?, bx(&x[1])?);
        number(distance(middle(a[0], a[1]), middle(b[0], b[1])))
    }),
    s("box_diagonal", |_, x| cast(x, 601)),
    s("box_intersect", |_, x| {
        let (a, b) = (bx(&x[0])?, bx(&x[1])?);
        if !boxes_overlap(a, b) {
            return Ok(Datum::Null);
        }
        let high = Point { x: lesser(a[0].x, b[0].x), y: lesser(a[0].y, b[0].y) };
        let low = Point { x: greater(a[1].x, b[1].x), y: greater(a[1].y, b[1].y) };
        Ok(made(Shape::Box([high, low])))
    }),
    s("boxes_bound_box", |_, x| {
        let (a, b) = (bx(&x[0])?, bx(&x[1])?);
        Ok(made(Shape::Box(bounds(&[a[0], a[1], b[0], b[1]]))))
    }),
    s("box_add", |_, x| pt(&x[1]).and_then(|by| each_corner(&x[0], |p| plus(p, by)))),
    s("box_sub", |_, x| pt(&x[1]).and_then(|by| each_corner(&x[0], |p| minus(p, by)))),
    s("box_mul", |_, x| pt(&x[1]).and_then(|by| each_corner(&x[0], |p| times(p, by)))),
    s("box_div", |_, x| pt(&x[1]).and_then(|by| each_corner(&x[0], |p| over(p, by)))),
    s("box_circle", |_, x| cast(x, 718)),
    s("box_poly", |_, x| cast(x, 604)),
];

/// A path with a change made to each point.
fn each_point(x: &[Datum], change: fn(Point, Point) -> Result<Point>) -> Result<Datum> {
    let ((closed, points), by) = (path(&x[0])?, pt(&x[1])?);
    let points = points.iter().map(|p| change(*p, by)).collect::<Result<Vec<_>>>()?.into();
    Ok(made(Shape::Path { closed, points }))
}
fn points_of(d: &Datum) -> Result<usize> {
    path(d).map(|(_, points)| points.len())
}

pub(in crate::functions) const PATHS: &[Entry] = &[
    s("path_n_lt", |_, x| truth(points_of(&x[0])? < points_of(&x[1])?)),
    s("path_n_gt", |_, x| truth(points_of(&x[0])? > points_of(&x[1])?)),
    s("path_n_eq", |_, x| truth(points_of(&x[0])? == points_of(&x[1])?)),
    s("path_n_le", |_, x| truth(points_of(&x[0])? <= points_of(&x[1])?)),
    s("path_n_ge", |_, x| truth(points_of(&x[0])? >= points_of(&x[1])?)),
    s("path_npoints", |_, x| Ok(Datum::Int4(points_of(&x[0])? as i32))),
    s("path_isclosed", |_, x| truth(path(&x[0])?.0)),
    s("path_isopen", |_, x| truth(!path(&x[0])?.0)),
    s("path_close", |_, x| path(&x[0]).map(|(_, p)| made(Shape::Path { closed: true, points: p.clone() }))),
    s("path_open", |_, x| path(&x[0]).map(|(_, p)| made(Shape::Path { closed: false, points: p.clone() }))),
    s("path_length", |_, x| path(&x[0]).and_then(|(closed, p)| number(edges(p, closed).map(|e| length(&e)).sum()))),
    s("path_area", |_, x| {
        let (closed, points) = path(&x[0])?;
        if !closed {
            return Ok(Datum::Null);
        }
        let twice: f64 = edges(points, true).map(|[a, b]| a.x * b.y - a.y * b.x).sum();
        number(twice.abs() / 2.0)
    }),
    s("path_inter", |_, x| {
        let ((a_closed, a), (b_closed, b)) = (path(&x[0])?, path(&x[1])?);
        truth(boxes_overlap(&bounds(a), &bounds(b)) && outlines_cross(a, a_closed, b, b_closed)?)
    }),
    s("path_distance", |_, x| {
        let ((a_closed, a), (b_closed, b)) = (path(&x[0])?, path(&x[1])?);
        Ok(outlines_apart(a, a_closed, b, b_closed)?.map_or(Datum::Null, Datum::Float8))
    }),
    s("path_add", |_, x| {
        let ((a_closed, a), (b_closed, b)) = (path(&x[0])?, path(&x[1])?);
        let open = !a_closed && !b_closed;
        Ok(if open { made(Shape::Path { closed: false, points: [&a[..], &b[..]].concat().into() }) } else { Datum::Null })
    }),
    s("path_add_pt", |_, x| each_point(x, plus)),
    s("path_sub_pt", |_, x| each_point(x, minus)),
    s("path_mul_pt", |_, x| each_point(x, times)),
    s("path_div_pt", |_, x| each_point(x, over)),
    s("path_poly", |_, x| cast(x, 604)),
];

pub(in crate::functions) const POLYGONS: &[Entry] = &[
    s("poly_same", |_, x| truth(same_polygon(poly(&x[0])?, poly(&x[1])?))),
    s("poly_overlap", |_, x| truth(polygons_overlap(poly(&x[0])?, poly(&x[1])?)?)),
    s("poly_contain", |_, x| truth(polygon_holds(poly(&x[0])?, poly(&x[1])?)?)),
    s("poly_contained", |_, x| truth(polygon_holds(poly(&x[1])?, poly(&x[0])?)?)),
    s("poly_contain_pt", |_, x| truth(inside(pt(&x[1])?, poly(&x[0])?) != 0)),
    s("poly_distance", |_, x| {
        let (a, b) = (poly(&x[0])?, poly(&x[1])?);
        if polygons_overlap(a, b)? { number(0.0) } else { Ok(outlines_apart(a, true, b, true)?.map_or(Datum::Null, Datum::Float8)) }
    }),
    s("poly_npoints", |_, x| Ok(Datum::Int4(poly(&x[0])?.len() as i32))),
    s("poly_center", |_, x| cast(x, 600)),
    s("poly_box", |_, x| cast(x, 603)),
    s("poly_path", |_, x| cast(x, 602)),
    s("poly_circle", |_, x| cast(x, 718)),
    s("circle_poly", |_, x| around(i4(&x[0])?, circ(&x[1])?)),
    s("polygon(circle)", |_, x| cast(x, 604)),
];

fn circle_area(d: &Datum) -> Result<f64> {
    circ(d).map(|(_, r)| r * r * std::f64::consts::PI)
}
/// Whether one circle holds another.
fn circle_holds(a: (Point, f64), b: (Point, f64)) -> bool {
    at_most(distance(a.0, b.0), a.1 - b.1)
}
fn moved(x: &[Datum], to: impl Fn(Point, Point) -> Result<Point>, stretch: impl Fn(f64, f64) -> Result<f64>) -> Result<Datum> {
    let ((center, radius), by) = (circ(&x[0])?, pt(&x[1])?);
    Ok(made(Shape::Circle(to(center, by)?, stretch(radius, away(by)?)?)))
}

pub(in crate::functions) const CIRCLES: &[Entry] = &[
    s("cr_circle", |_, x| Ok(made(Shape::Circle(pt(&x[0])?, f8(&x[1])?)))),
    s("circle_same", |_, x| {
        let (a, b) = (circ(&x[0])?, circ(&x[1])?);
        truth(((a.1.is_nan() && b.1.is_nan()) || close(a.1, b.1)) && same(a.0, b.0))
    }),
    s("circle_eq", |_, x| truth(close(circle_area(&x[0])?, circle_area(&x[1])?))),
    s("circle_ne", |_, x| truth(differ(circle_area(&x[0])?, circle_area(&x[1])?))),
    s("circle_lt", |_, x| truth(less(circle_area(&x[0])?, circle_area(&x[1])?))),
    s("circle_le", |_, x| truth(at_most(circle_area(&x[0])?, circle_area(&x[1])?))),
    s("circle_gt", |_, x| truth(less(circle_area(&x[1])?, circle_area(&x[0])?))),
    s("circle_ge", |_, x| truth(at_most(circle_area(&x[1])?, circle_area(&x[0])?))),
    s("circle_overlap", |_, x| {
        let (a, b) = (circ(&x[0])?, circ(&x[1])?);
        truth(at_most(distance(a.0, b.0), a.1 + b.1))
    }),
    s("circle_contain", |_, x| truth(circle_holds(circ(&x[0])?, circ(&x[1])?))),
    s("circle_contained", |_, x| truth(circle_holds(circ(&x[1])?, circ(&x[0])?))),
    s("circle_contain_pt", |_, x| truth(in_circle(pt(&x[1])?, circ(&x[0])?))),
    s("circle_distance", |_, x| {
        let (a, b) = (circ(&x[0])?, circ(&x[1])?);
        number(beyond(distance(a.0, b.0), a.1 + b.1))
    }),
    s("circle_area", |_, x| circle_area(&x[0]).map(Datum::Float8)),
    s("circle_diameter", |_, x| number(circ(&x[0])?.1 * 2.0)),
    s("circle_radius", |_, x| number(circ(&x[0])?.1)),
    s("circle_center", |_, x| cast(x, 600)),
    s("circle_add_pt", |_, x| moved(x, plus, |r, _| Ok(r))),
    s("circle_sub_pt", |_, x| moved(x, minus, |r, _| Ok(r))),
    s("circle_mul_pt", |_, x| moved(x, times, multiply)),
    s("circle_div_pt", |_, x| moved(x, over, divide)),
    s("circle_box", |_, x| cast(x, 603)),
    s("dist_cpoly", |_, x| number(beyond(to_polygon(circ(&x[0])?.0, poly(&x[1])?), circ(&x[0])?.1))),
    s("dist_polyc", |_, x| number(beyond(to_polygon(circ(&x[1])?.0, poly(&x[0])?), circ(&x[1])?.1))),
];
