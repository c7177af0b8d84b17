//! What the geometric functions compute with. Numbers that differ by no more than a millionth are equal, as in PostgreSQL.
//!
//! NaN is neither less nor more nor equal within that tolerance. Where the least of several distances is looked for, and where corners are put in order, it
//! comes after all other numbers.

use super::Other;
use super::shapes::{Point, Shape, close, greater, lesser, line_through, slope};
use crate::cancel;
use crate::error::{Result, SqlError, SqlState};
use crate::types::{DataType, Datum};

/// Most corners of a polygon that is made of a circle.
const CORNERS_MAX: i32 = 1 << 25;

pub type Segment = [Point; 2];
pub type Line = [f64; 3];

pub fn less(a: f64, b: f64) -> bool {
    b - a > 1e-6
}

pub fn at_most(a: f64, b: f64) -> bool {
    a - b <= 1e-6
}

pub fn differ(a: f64, b: f64) -> bool {
    a != b && (a - b).abs() > 1e-6
}

pub fn zero(a: f64) -> bool {
    a.abs() <= 1e-6
}

/// The same number, as which NaN counts too.
pub fn identical(a: f64, b: f64) -> bool {
    a == b || a.is_nan() && b.is_nan()
}

/// Whether one distance comes before another.
fn before(a: f64, b: f64) -> bool {
    a < b || b.is_nan() && !a.is_nan()
}

/// The least distance.
pub fn least(distances: impl Iterator<Item = f64>) -> Option<f64> {
    distances.reduce(|best, next| if before(next, best) { next } else { best })
}

/// The nearest of several points with their distances.
fn nearest<const N: usize>(points: [(Point, f64); N]) -> (Point, f64) {
    let mut best = points[0];
    for next in &points[1..] {
        if before(next.1, best.1) {
            best = *next;
        }
    }
    best
}

pub fn same(a: Point, b: Point) -> bool {
    if [a.x, a.y, b.x, b.y].iter().any(|n| n.is_nan()) {
        return identical(a.x, b.x) && identical(a.y, b.y);
    }
    close(a.x, b.x) && close(a.y, b.y)
}

/// PostgreSQL's own way to compute it, whose last digit is not always that of `f64::hypot`.
pub fn length(x: f64, y: f64) -> f64 {
    let (long, short) = if x.abs() < y.abs() { (y.abs(), x.abs()) } else { (x.abs(), y.abs()) };
    if short == 0.0 || !long.is_finite() || short.is_nan() {
        return x.hypot(y);
    }
    let ratio = short / long;
    long * (1.0 + ratio * ratio).sqrt()
}

pub fn distance(a: Point, b: Point) -> f64 {
    length(a.x - b.x, a.y - b.y)
}

/// What is left of a distance after a radius; nothing within it.
pub fn beyond(distance: f64, radius: f64) -> f64 {
    let left = distance - radius;
    if left < 0.0 { 0.0 } else { left }
}

pub fn middle(a: Point, b: Point) -> Point {
    Point { x: (a.x + b.x) / 2.0, y: (a.y + b.y) / 2.0 }
}

/// The slope of what stands upright on the way between two points.
pub fn upright(a: Point, b: Point) -> f64 {
    if close(a.x, b.x) {
        0.0
    } else if close(a.y, b.y) {
        f64::INFINITY
    } else {
        (a.x - b.x) / (b.y - a.y)
    }
}

pub fn line_slope(l: &Line) -> f64 {
    if zero(l[0]) {
        0.0
    } else if zero(l[1]) {
        f64::INFINITY
    } else {
        l[0] / -l[1]
    }
}

/// The slope of what stands upright on a line.
fn upright_on(l: &Line) -> f64 {
    if zero(l[0]) {
        f64::INFINITY
    } else if zero(l[1]) {
        0.0
    } else {
        l[1] / l[0]
    }
}

pub(crate) fn line_of(s: &Segment) -> Line {
    line_through(s[0], slope(s[0], s[1]))
}

/// Where two lines cross.
pub fn crossing(l: &Line, m: &Line) -> Option<Point> {
    let ([a, b, c], [d, e, f]) = (*l, *m);
    let (x, y) = if !zero(b) {
        if close(d, a * (e / b)) {
            return None;
        }
        let x = (b * f - e * c) / (a * e - d * b);
        (x, -(a * x + c) / b)
    } else if !zero(e) {
        if close(a, d * (b / e)) {
            return None;
        }
        let x = (e * c - b * f) / (d * b - a * e);
        (x, -(d * x + f) / e)
    } else {
        return None;
    };
    // Adding zero takes a negative zero away.
    Some(Point { x: x + 0.0, y: y + 0.0 })
}

pub fn on_segment(p: Point, s: &Segment) -> bool {
    close(distance(p, s[0]) + distance(p, s[1]), distance(s[0], s[1]))
}

pub fn on_line(p: Point, l: &Line) -> bool {
    zero(l[0] * p.x + l[1] * p.y + l[2])
}

/// Where a segment crosses a line.
pub fn segment_on_line(s: &Segment, l: &Line) -> Option<Point> {
    let p = crossing(&line_of(s), l).filter(|p| on_segment(*p, s))?;
    // An end is met exactly.
    Some(if same(s[0], p) {
        s[0]
    } else if same(s[1], p) {
        s[1]
    } else {
        p
    })
}

pub fn segments_cross(s: &Segment, t: &Segment) -> Option<Point> {
    segment_on_line(s, &line_of(t)).filter(|p| on_segment(*p, t))
}

/// The point of a line next to another point, and how far it is. The distance is NaN if the two do not meet.
pub fn next_on_line(l: &Line, p: Point) -> (Point, f64) {
    match crossing(&line_through(p, upright_on(l)), l) {
        Some(next) => (next, distance(next, p)),
        None => (p, f64::NAN),
    }
}

/// The point of a segment next to a line, and how far it is.
pub fn next_to_line(s: &Segment, l: &Line) -> (Point, f64) {
    if let Some(p) = segment_on_line(s, l) {
        return (p, 0.0);
    }
    let [first, second] = s.map(|end| next_on_line(l, end).1);
    if first < second { (s[0], first) } else { (s[1], second) }
}

/// The point of a segment next to another point, and how far it is.
pub fn next_on_segment(s: &Segment, p: Point) -> (Point, f64) {
    let (next, _) = next_to_line(s, &line_through(p, upright(s[0], s[1])));
    (next, distance(next, p))
}

/// The point of the second segment next to the first one, and how far apart they are.
pub fn next_of_segments(s: &Segment, t: &Segment) -> (Point, f64) {
    if let Some(p) = segments_cross(t, s) {
        return (p, 0.0);
    }
    let ends = t.map(|end| (end, next_on_segment(s, end).1));
    nearest([next_on_segment(t, s[0]), next_on_segment(t, s[1]), ends[0], ends[1]])
}

/// The point of a box next to another point, and how far it is.
pub fn next_in_box(b: &[Point; 2], p: Point) -> (Point, f64) {
    if in_box(p, b) { (p, 0.0) } else { nearest(sides(b).map(|side| next_on_segment(&side, p))) }
}

/// The point of a box next to a segment, and how far apart they are. If they meet, it is the segment's point next to the middle of the box.
pub fn box_and_segment(b: &[Point; 2], s: &Segment) -> (Point, f64) {
    let meet = boxes_overlap(&bounds(s), b)
        && (in_box(s[0], b) || in_box(s[1], b) || sides(b).iter().any(|side| segments_cross(side, s).is_some()));
    if meet { (next_on_segment(s, middle(b[0], b[1])).0, 0.0) } else { nearest(sides(b).map(|side| next_of_segments(s, &side))) }
}

pub fn in_box(p: Point, b: &[Point; 2]) -> bool {
    b[0].x >= p.x && b[1].x <= p.x && b[0].y >= p.y && b[1].y <= p.y
}

/// The sides of a box.
pub fn sides(b: &[Point; 2]) -> [Segment; 4] {
    let (high, low) = (b[0], b[1]);
    let (left, right) = (Point { x: low.x, y: high.y }, Point { x: high.x, y: low.y });
    [[low, left], [high, left], [low, right], [high, right]]
}

/// Consecutive pairs of points, the last and the first among them if the shape is closed.
pub fn edges(points: &[Point], closed: bool) -> impl Iterator<Item = Segment> + '_ {
    let around = points.last().zip(points.first()).filter(|_| closed).map(|(a, b)| [*a, *b]);
    around.into_iter().chain(points.windows(2).map(|w| [w[0], w[1]]))
}

pub fn bounds(points: &[Point]) -> [Point; 2] {
    let first = points.first().copied().unwrap_or_default();
    points.iter().fold([first, first], |[high, low], p| {
        [Point { x: greater(high.x, p.x), y: greater(high.y, p.y) }, Point { x: lesser(low.x, p.x), y: lesser(low.y, p.y) }]
    })
}

/// How an edge crosses the positive half of the X axis: None if it goes through the origin.
fn axis_crossing(at: Point, before: Point) -> Option<i32> {
    if zero(at.y) {
        return match (zero(at.x), less(0.0, at.x), zero(before.y)) {
            (true, ..) => None,
            (_, true, true) => less(0.0, before.x).then_some(0),
            (_, true, false) => Some(if less(before.y, 0.0) { 1 } else { -1 }),
            (_, false, true) => less(before.x, 0.0).then_some(0),
            (_, false, false) => Some(0),
        };
    }
    let up = less(0.0, at.y);
    let sign = if up { 1 } else { -1 };
    // Whether a number lies on the side to which the edge goes.
    let along = |n: f64| if up { less(0.0, n) } else { less(n, 0.0) };
    if zero(before.y) {
        return Some(if less(before.x, 0.0) { 0 } else { sign });
    }
    if along(before.y) {
        return Some(0);
    }
    if at_most(0.0, at.x) && less(0.0, before.x) {
        return Some(2 * sign);
    }
    if less(at.x, 0.0) && at_most(before.x, 0.0) {
        return Some(0);
    }
    let z = (at.x - before.x) * at.y - (at.y - before.y) * at.x;
    if zero(z) {
        return None;
    }
    Some(if along(z) { 0 } else { 2 * sign })
}

/// Whether a point lies within a polygon (1) or on its edge (2).
pub fn inside(p: Point, points: &[Point]) -> u8 {
    let moved: Vec<Point> = points.iter().map(|q| Point { x: q.x - p.x, y: q.y - p.y }).collect();
    let mut total = 0;
    for edge in moved.windows(2).map(|w| (w[1], w[0])).chain(moved.first().copied().zip(moved.last().copied())) {
        match axis_crossing(edge.0, edge.1) {
            Some(n) => total += n,
            None => return 2,
        }
    }
    u8::from(total != 0)
}

/// Whether a segment lies within a polygon, whose edges before `start` it has been tried against.
fn segment_inside(a: Point, b: Point, points: &[Point], start: usize) -> bool {
    let mut before = points[if start == 0 { points.len() - 1 } else { start - 1 }];
    let own = [a, b];
    let mut crossed = false;
    for (i, p) in points.iter().enumerate().skip(start) {
        let edge = [before, *p];
        let fits = match (on_segment(a, &edge), on_segment(b, &edge)) {
            (true, true) => return true,
            (true, false) => touching(a, b, &edge, points, i + 1),
            (false, true) => touching(b, a, &edge, points, i + 1),
            _ => match segments_cross(&own, &edge) {
                Some(at) => {
                    crossed = true;
                    segment_inside(a, at, points, i + 1) && segment_inside(b, at, points, i + 1)
                }
                None => true,
            },
        };
        if !fits {
            return false;
        }
        before = *p;
    }
    crossed || inside(middle(a, b), points) != 0
}

/// The rest of a segment whose beginning lies on an edge.
fn touching(a: Point, b: Point, edge: &Segment, points: &[Point], start: usize) -> bool {
    let own = [a, b];
    let next = if same(a, edge[0]) {
        on_segment(edge[1], &own).then_some(edge[1])
    } else if same(a, edge[1]) {
        on_segment(edge[0], &own).then_some(edge[0])
    } else {
        edge.iter().copied().find(|end| on_segment(*end, &own))
    };
    next.is_none_or(|next| segment_inside(b, next, points, start))
}

pub fn box_holds(a: &[Point; 2], b: &[Point; 2]) -> bool {
    at_most(b[0].x, a[0].x) && at_most(a[1].x, b[1].x) && at_most(b[0].y, a[0].y) && at_most(a[1].y, b[1].y)
}

pub fn boxes_overlap(a: &[Point; 2], b: &[Point; 2]) -> bool {
    at_most(a[1].x, b[0].x) && at_most(b[1].x, a[0].x) && at_most(a[1].y, b[0].y) && at_most(b[1].y, a[0].y)
}

/// Whether one polygon holds another.
pub fn polygon_holds(whole: &[Point], part: &[Point]) -> Result<bool> {
    cancel::catch(|| {
        box_holds(&bounds(whole), &bounds(part)) && cancel::checked(edges(part, true)).all(|[a, b]| segment_inside(a, b, whole, 0))
    })
}

pub fn polygons_overlap(a: &[Point], b: &[Point]) -> Result<bool> {
    Ok(boxes_overlap(&bounds(a), &bounds(b)) && (outlines_cross(a, true, b, true)? || inside(a[0], b) != 0 || inside(b[0], a) != 0))
}

/// Whether an edge of one crosses an edge of the other.
pub fn outlines_cross(a: &[Point], a_closed: bool, b: &[Point], b_closed: bool) -> Result<bool> {
    cancel::catch(|| cancel::checked(edges(a, a_closed)).any(|s| edges(b, b_closed).any(|t| segments_cross(&s, &t).is_some())))
}

/// The distance of two outlines.
pub fn outlines_apart(a: &[Point], a_closed: bool, b: &[Point], b_closed: bool) -> Result<Option<f64>> {
    cancel::catch(|| least(cancel::checked(edges(a, a_closed)).flat_map(|s| edges(b, b_closed).map(move |t| next_of_segments(&t, &s).1))))
}

/// The same polygon, whichever point it begins with and whichever way it goes round.
pub fn same_polygon(a: &[Point], b: &[Point]) -> bool {
    let n = a.len();
    let round = |start: usize, back: bool| (0..n).all(|i| same(a[i], b[(start + if back { n - i } else { i }) % n]));
    n == b.len() && (0..n).any(|start| round(start, false) || round(start, true))
}

fn made(shape: Shape) -> Datum {
    Other::Shape(shape).into()
}

fn point(p: Point) -> Datum {
    made(Shape::Point(p))
}

/// The circle around a polygon's mean point, by the mean distance.
fn mean_circle(points: &[Point]) -> (Point, f64) {
    let n = points.len() as f64;
    let sum = points.iter().copied().fold(Point::default(), |sum, p| Point { x: sum.x + p.x, y: sum.y + p.y });
    let center = Point { x: sum.x / n, y: sum.y / n };
    (center, points.iter().map(|p| distance(*p, center)).sum::<f64>() / n)
}

/// A polygon with so many corners on a circle.
///
/// # Errors
/// `0A000` for a circle without a radius, `22023` and `54000` for too few and too many corners.
pub fn around(corners: i32, (center, radius): (Point, f64)) -> Result<Datum> {
    if zero(radius) {
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cannot convert circle with radius zero to polygon"));
    }
    if corners < 2 {
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "must request at least 2 points"));
    }
    if corners > CORNERS_MAX {
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "too many points requested"));
    }
    let step = 2.0 * std::f64::consts::PI / f64::from(corners);
    let mut steps = crate::cancel::Steps::default();
    let mut points = Vec::with_capacity(corners as usize);
    for i in 0..corners {
        steps.one()?;
        let angle = step * f64::from(i);
        points.push(Point { x: center.x - radius * angle.cos(), y: center.y + radius * angle.sin() });
    }
    Ok(made(Shape::Polygon(points.into())))
}

/// A cast between geometric types.
pub fn cast(shape: &Shape, to: DataType) -> Option<Result<Datum>> {
    let circle = |(c, r): (Point, f64)| made(Shape::Circle(c, r));
    Some(match (shape, to.0) {
        (Shape::Point(p), 603) => Ok(made(Shape::Box([*p; 2]))),
        (Shape::Segment([a, b]) | Shape::Box([a, b]), 600) => Ok(point(middle(*a, *b))),
        (Shape::Box(b), 601) => Ok(made(Shape::Segment(*b))),
        (Shape::Box([high, low]), 604) => {
            let corners = [*low, Point { x: low.x, y: high.y }, *high, Point { x: high.x, y: low.y }];
            Ok(made(Shape::Polygon(corners.into())))
        }
        (Shape::Box([high, low]), 718) => {
            let center = middle(*high, *low);
            Ok(circle((center, distance(center, *high))))
        }
        (Shape::Path { closed: true, points }, 604) => Ok(made(Shape::Polygon(points.clone()))),
        (Shape::Path { .. }, 604) => Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "open path cannot be converted to polygon")),
        (Shape::Polygon(p), 600) => Ok(point(mean_circle(p).0)),
        (Shape::Polygon(p), 602) => Ok(made(Shape::Path { closed: true, points: p.clone() })),
        (Shape::Polygon(p), 603) => Ok(made(Shape::Box(bounds(p)))),
        (Shape::Polygon(p), 718) => Ok(circle(mean_circle(p))),
        (Shape::Circle(c, _), 600) => Ok(point(*c)),
        (Shape::Circle(c, r), 603) => {
            let delta = r / 2f64.sqrt();
            Ok(made(Shape::Box([Point { x: c.x + delta, y: c.y + delta }, Point { x: c.x - delta, y: c.y - delta }])))
        }
        (Shape::Circle(c, r), 604) => around(12, (*c, *r)),
        _ => return None,
    })
}
