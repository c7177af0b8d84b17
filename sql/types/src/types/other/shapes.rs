//! The geometric types: `point`, `lseg`, `path`, `box`, `polygon`, `line`, `circle`.

use std::sync::Arc;

use super::Other;
use crate::error::{Result, SqlError, SqlState};
use crate::types::binary_io::Cursor;
use crate::types::float::{parse_f64, write_f64};
use crate::types::text_io::bad_syntax;
use crate::types::{DataType, Datum};

#[derive(Clone, Copy, Debug, PartialEq, Default)]
pub struct Point {
    pub x: f64,
    pub y: f64,
}

/// A value of one of these types.
#[derive(Clone, Debug, PartialEq)]
pub enum Shape {
    Point(Point),
    /// `lseg`
    Segment([Point; 2]),
    Path {
        closed: bool,
        points: Arc<[Point]>,
    },
    /// The upper right corner, then the lower left one.
    Box([Point; 2]),
    Polygon(Arc<[Point]>),
    /// Ax + By + C = 0
    Line([f64; 3]),
    Circle(Point, f64),
}

/// The greater of two numbers; NaN is greater than all others.
pub fn greater(a: f64, b: f64) -> f64 {
    if a.is_nan() || a > b { a } else { b }
}

/// The lesser of two numbers; NaN is greater than all others.
pub fn lesser(a: f64, b: f64) -> f64 {
    if b.is_nan() || a < b { a } else { b }
}

/// Two corners in any order as a box.
pub fn boxed(a: Point, b: Point) -> [Point; 2] {
    [Point { x: greater(a.x, b.x), y: greater(a.y, b.y) }, Point { x: lesser(a.x, b.x), y: lesser(a.y, b.y) }]
}

struct Reader<'a> {
    rest: &'a str,
}

impl<'a> Reader<'a> {
    fn take(&mut self, mark: char) -> bool {
        let found = self.rest.trim_start().strip_prefix(mark);
        if let Some(after) = found {
            self.rest = after.trim_start();
        }
        found.is_some()
    }
    fn number(&mut self) -> Option<f64> {
        let text = self.rest.trim_start();
        let end = text.find(|c: char| !(c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.'))).unwrap_or(text.len());
        let value = parse_f64(&text[..end]).ok()?;
        self.rest = text[end..].trim_start();
        Some(value)
    }
    /// `(1,2)` or `1,2`
    fn point(&mut self) -> Option<Point> {
        let open = self.take('(');
        let x = self.number()?;
        let y = if self.take(',') { self.number()? } else { return None };
        (!open || self.take(')')).then_some(Point { x, y })
    }
    /// Reads `count` points, perhaps in brackets of their own. Answers whether these were square ones.
    fn points(&mut self, count: usize, square: bool) -> Option<(bool, Vec<Point>)> {
        let open = self.rest.trim_start().starts_with('[');
        if open && !square {
            return None;
        }
        let mut depth = usize::from(open && self.take('['));
        let inner = self.rest.trim_start().strip_prefix('(').map(str::trim_start);
        // A parenthesis around all points has another one behind it, or is the only one.
        if !open && inner.is_some_and(|i| i.starts_with('(') || self.rest.matches('(').count() == 1 && count > 1) {
            self.take('(');
            depth = 1;
        }
        let mut out = Vec::with_capacity(count.min(1024));
        for _ in 0..count {
            out.push(self.point()?);
            self.take(',');
        }
        let closed = depth == 0 || self.take(if open { ']' } else { ')' });
        closed.then_some((open, out))
    }
    fn end(&self) -> Option<()> {
        self.rest.trim().is_empty().then_some(())
    }
}

/// The line through a point with a slope.
pub fn line_through(p: Point, slope: f64) -> [f64; 3] {
    if slope.is_infinite() {
        [-1.0, 0.0, p.x]
    } else if slope == 0.0 {
        [0.0, -1.0, p.y]
    } else {
        [slope, -1.0, p.y - slope * p.x + 0.0]
    }
}

fn bad_line(message: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("invalid line specification: {message}"))
}

fn line(text: &str) -> Result<Option<[f64; 3]>> {
    let mut r = Reader { rest: text };
    if !r.take('{') {
        let read = r.points(2, true).and_then(|(_, p)| r.end().map(|()| p));
        let Some(p) = read else { return Ok(None) };
        if super::shapes::close(p[0].x, p[1].x) && close(p[0].y, p[1].y) {
            return Err(bad_line("must be two distinct points"));
        }
        return Ok(Some(line_through(p[0], slope(p[0], p[1]))));
    }
    let mut numbers = || {
        let a = r.number()?;
        let b = if r.take(',') { r.number()? } else { return None };
        let c = if r.take(',') { r.number()? } else { return None };
        if !r.take('}') {
            return None;
        }
        r.end().map(|()| [a, b, c])
    };
    match numbers() {
        Some([a, b, _]) if close(a, 0.0) && close(b, 0.0) => Err(bad_line("A and B cannot both be zero")),
        found => Ok(found),
    }
}

/// Equal as far as geometry is concerned.
pub fn close(a: f64, b: f64) -> bool {
    a == b || (a - b).abs() <= 1e-6
}

/// The slope between two points: infinite for a vertical line.
pub fn slope(a: Point, b: Point) -> f64 {
    if close(a.x, b.x) {
        f64::INFINITY
    } else if close(a.y, b.y) {
        0.0
    } else {
        (a.y - b.y) / (a.x - b.x)
    }
}

fn circle(text: &str) -> Option<Shape> {
    let mut r = Reader { rest: text };
    let angle = r.take('<');
    let outer = !angle && r.rest.trim_start().strip_prefix('(').is_some_and(|i| i.trim_start().starts_with('(')) && r.take('(');
    let center = r.point()?;
    r.take(',');
    let radius = r.number().filter(|n| n.is_nan() || *n >= 0.0)?;
    if angle && !r.take('>') || outer && !r.take(')') {
        return None;
    }
    r.end().map(|()| Shape::Circle(center, radius))
}

fn many(text: &str, square: bool) -> Option<(bool, Vec<Point>)> {
    // Each point has a comma, and so has each gap between two.
    let commas = text.matches(',').count();
    if commas.is_multiple_of(2) {
        return None;
    }
    let mut r = Reader { rest: text };
    let found = r.points(commas / 2 + 1, square)?;
    r.end().map(|()| found)
}

/// What the subscripts of a geometric type give: coordinates, corners, or the numbers of a line.
pub fn part_type(ty: DataType) -> Option<DataType> {
    match ty.0 {
        600 | 628 => Some(DataType::FLOAT8),
        601 | 603 => Some(DataType(600)),
        _ => None,
    }
}

impl Shape {
    /// The part with this subscript, from 0.
    pub fn part(&self, at: i64) -> Option<Datum> {
        let at = usize::try_from(at).ok()?;
        match self {
            Shape::Point(p) => [p.x, p.y].get(at).copied().map(Datum::Float8),
            Shape::Line(numbers) => numbers.get(at).copied().map(Datum::Float8),
            Shape::Segment(points) | Shape::Box(points) => points.get(at).map(|p| Other::Shape(Shape::Point(*p)).into()),
            _ => None,
        }
    }
    pub(crate) fn data_type(&self) -> DataType {
        DataType(match self {
            Shape::Point(_) => 600,
            Shape::Segment(_) => 601,
            Shape::Path { .. } => 602,
            Shape::Box(_) => 603,
            Shape::Polygon(_) => 604,
            Shape::Line(_) => 628,
            Shape::Circle(..) => 718,
        })
    }
    /// Reads the text form; None for another type.
    pub(crate) fn parse(ty: DataType, text: &str) -> Option<Result<Shape>> {
        let two = |square| {
            let mut r = Reader { rest: text };
            let (_, p) = r.points(2, square)?;
            r.end().map(|()| [p[0], p[1]])
        };
        let shape = match ty.0 {
            600 => {
                let mut r = Reader { rest: text };
                r.point().and_then(|p| r.end().map(|()| Shape::Point(p)))
            }
            601 => two(true).map(Shape::Segment),
            602 => many(text, true).map(|(open, points)| Shape::Path { closed: !open, points: points.into() }),
            603 => two(false).map(|[a, b]| Shape::Box(boxed(a, b))),
            604 => many(text, false).map(|(_, points)| Shape::Polygon(points.into())),
            628 => match line(text) {
                Ok(line) => line.map(Shape::Line),
                Err(e) => return Some(Err(e)),
            },
            718 => circle(text),
            _ => return None,
        };
        Some(shape.ok_or_else(|| bad_syntax(ty.typname(), text)))
    }
    /// Appends the text form.
    pub(crate) fn write(&self, digits: i32, out: &mut String) {
        let point = |p: &Point, out: &mut String| {
            out.push('(');
            write_f64(out, p.x, digits);
            out.push(',');
            write_f64(out, p.y, digits);
            out.push(')');
        };
        let points = |all: &[Point], marks: [&str; 2], out: &mut String| {
            out.push_str(marks[0]);
            for (i, p) in all.iter().enumerate() {
                if i > 0 {
                    out.push(',');
                }
                point(p, out);
            }
            out.push_str(marks[1]);
        };
        match self {
            Shape::Point(p) => point(p, out),
            Shape::Segment(p) => points(p, ["[", "]"], out),
            Shape::Path { closed: true, points: p } | Shape::Polygon(p) => points(p, ["(", ")"], out),
            Shape::Path { points: p, .. } => points(p, ["[", "]"], out),
            Shape::Box(p) => points(p, ["", ""], out),
            Shape::Line(numbers) => {
                for (i, n) in numbers.iter().enumerate() {
                    out.push(if i == 0 { '{' } else { ',' });
                    write_f64(out, *n, digits);
                }
                out.push('}');
            }
            Shape::Circle(center, radius) => {
                out.push('<');
                point(center, out);
                out.push(',');
                write_f64(out, *radius, digits);
                out.push('>');
            }
        }
    }
    pub(super) fn write_binary(&self, out: &mut Vec<u8>) {
        let mut points = |all: &[Point]| all.iter().for_each(|p| out.extend([p.x, p.y].iter().flat_map(|f| f.to_be_bytes())));
        match self {
            Shape::Point(p) => points(&[*p]),
            Shape::Segment(p) | Shape::Box(p) => points(p),
            Shape::Path { closed, points: p } => {
                out.push(u8::from(*closed));
                out.extend_from_slice(&(p.len() as i32).to_be_bytes());
                p.iter().for_each(|p| out.extend([p.x, p.y].iter().flat_map(|f| f.to_be_bytes())));
            }
            Shape::Polygon(p) => {
                out.extend_from_slice(&(p.len() as i32).to_be_bytes());
                p.iter().for_each(|p| out.extend([p.x, p.y].iter().flat_map(|f| f.to_be_bytes())));
            }
            Shape::Line(n) => out.extend(n.iter().flat_map(|f| f.to_be_bytes())),
            Shape::Circle(p, r) => out.extend([p.x, p.y, *r].iter().flat_map(|f| f.to_be_bytes())),
        }
    }
    pub(super) fn read_binary(ty: DataType, c: &mut Cursor<'_>) -> Option<Result<Shape>> {
        let number = |c: &mut Cursor<'_>| c.array().map(f64::from_be_bytes);
        let point = |c: &mut Cursor<'_>| Ok(Point { x: number(c)?, y: number(c)? });
        let points = |c: &mut Cursor<'_>| -> Result<Arc<[Point]>> {
            let count = c.i32()?;
            if count <= 0 || count as usize > c.0.len() / 16 {
                let message = format!("invalid number of points in external \"{}\" value", ty.typname());
                return Err(SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, message));
            }
            (0..count).map(|_| point(c)).collect()
        };
        let mut read = || {
            Ok(match ty.0 {
                600 => Shape::Point(point(c)?),
                601 => Shape::Segment([point(c)?, point(c)?]),
                602 => {
                    let closed = c.array::<1>()?[0] != 0;
                    Shape::Path { closed, points: points(c)? }
                }
                603 => Shape::Box(boxed(point(c)?, point(c)?)),
                604 => Shape::Polygon(points(c)?),
                628 => Shape::Line([number(c)?, number(c)?, number(c)?]),
                _ => Shape::Circle(point(c)?, number(c)?),
            })
        };
        matches!(ty.0, 600..=604 | 628 | 718).then(&mut read)
    }
    pub(crate) fn size(&self) -> usize {
        match self {
            Shape::Path { points, .. } | Shape::Polygon(points) => size_of_val(&points[..]),
            _ => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts() {
        let case = |ty: u32, text: &str| match Shape::parse(DataType(ty), text).unwrap() {
            Ok(shape) => {
                let mut out = String::new();
                shape.write(1, &mut out);
                let mut binary = Vec::new();
                shape.write_binary(&mut binary);
                assert_eq!(Shape::read_binary(DataType(ty), &mut Cursor(&binary)).unwrap().unwrap(), shape);
                out
            }
            Err(e) => e.message,
        };
        assert_eq!(case(600, " ( 1 , -2.5e1 ) "), "(1,-25)");
        assert_eq!(case(601, "1,2,3,4"), "[(1,2),(3,4)]");
        assert_eq!(case(602, "((1,2),(3,4))"), "((1,2),(3,4))");
        assert_eq!(case(602, "[1,2,3,4]"), "[(1,2),(3,4)]");
        assert_eq!(case(603, "(1,5),(3,2)"), "(3,5),(1,2)");
        assert_eq!(case(604, "(1,2),(3,4),(5,0)"), "((1,2),(3,4),(5,0))");
        assert_eq!(case(628, "[(0,0),(1,2)]"), "{2,-1,0}");
        assert_eq!(case(628, "{0,0,1}"), "invalid line specification: A and B cannot both be zero");
        assert_eq!(case(718, "((1,2),3)"), "<(1,2),3>");
        assert_eq!(case(718, "<(1,2),-3>"), "invalid input syntax for type circle: \"<(1,2),-3>\"");
        assert_eq!(case(600, "1"), "invalid input syntax for type point: \"1\"");
    }
}
