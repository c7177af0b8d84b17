//! Expressions of PL/pgSQL that only compute with integers and compare them. They are compiled once, and read the block's variables in place.

use crate::front::variables::Use;
use crate::plan::eval::fast::{self, Operation};
use crate::plan::expr::Expr;
use crate::procedural::frame::Frame;
use crate::types::{DataType, Datum};

/// Deeper expressions are left to the general evaluator, which watches the stack.
const DEPTH_MAX: usize = 16;

pub(super) struct Arithmetic {
    root: Node,
    width: Width,
}

/// The type of a result. A boolean is 0 or 1.
#[derive(Clone, Copy)]
enum Width {
    Bool,
    Int2,
    Int4,
    Int8,
}

enum Node {
    /// By slot.
    Variable(usize),
    Constant(i64),
    Binary(Operation, Width, Box<[Node; 2]>),
}

impl Arithmetic {
    /// `used`: the variables that the parameters stand for. `None`: it is another kind of expression.
    pub fn of(expr: &Expr, used: &[Use]) -> Option<Self> {
        Some(Arithmetic { width: Width::of(expr.ty())?, root: Node::of(expr, used, 0)? })
    }

    /// `None`: the general evaluator has to decide, because of a NULL, an overflow or a division by zero.
    #[inline]
    pub fn value(&self, frame: &Frame) -> Option<Datum> {
        let value = self.root.value(frame)?;
        Some(match self.width {
            Width::Bool => Datum::Bool(value != 0),
            Width::Int2 => Datum::Int2(value.try_into().ok()?),
            Width::Int4 => Datum::Int4(value.try_into().ok()?),
            Width::Int8 => Datum::Int8(value),
        })
    }
}

impl Width {
    fn of(ty: DataType) -> Option<Self> {
        [(DataType::BOOL, Width::Bool), (DataType::INT2, Width::Int2), (DataType::INT4, Width::Int4), (DataType::INT8, Width::Int8)]
            .into_iter()
            .find_map(|(known, width)| (known == ty).then_some(width))
    }

    #[inline]
    fn holds(self, value: i64) -> bool {
        match self {
            Width::Int2 => i16::try_from(value).is_ok(),
            Width::Int4 => i32::try_from(value).is_ok(),
            Width::Bool | Width::Int8 => true,
        }
    }
}

impl Node {
    fn of(expr: &Expr, used: &[Use], depth: usize) -> Option<Self> {
        let width = Width::of(expr.ty())?;
        match (expr, width) {
            (Expr::Call { function, args, .. }, _) if depth < DEPTH_MAX => {
                let ([left, right], operation) = (&args[..], fast::operation(function.0.oid)?) else { return None };
                Some(Node::Binary(operation, width, Box::new([Node::of(left, used, depth + 1)?, Node::of(right, used, depth + 1)?])))
            }
            (_, Width::Bool) => None,
            (Expr::Const { value, .. }, _) => integer(value).map(Node::Constant),
            (Expr::Param { index, .. }, _) => used.get(*index).filter(|used| used.field.is_none()).map(|used| Node::Variable(used.slot)),
            _ => None,
        }
    }

    #[inline]
    fn value(&self, frame: &Frame) -> Option<i64> {
        match self {
            Node::Variable(slot) => integer(frame.scalar(*slot)?),
            Node::Constant(value) => Some(*value),
            Node::Binary(operation, width, operands) => binary(*operation, operands, frame).filter(|value| width.holds(*value)),
        }
    }
}

fn binary(operation: Operation, [left, right]: &[Node; 2], frame: &Frame) -> Option<i64> {
    let (left, right) = (left.value(frame)?, right.value(frame)?);
    match operation {
        Operation::Compare(less, equal, greater) => {
            Some(i64::from(less && left < right || equal && left == right || greater && left > right))
        }
        Operation::Add => left.checked_add(right),
        Operation::Subtract => left.checked_sub(right),
        Operation::Multiply => left.checked_mul(right),
        Operation::Divide => left.checked_div(right),
        Operation::Remainder => left.checked_rem(right),
    }
}

#[inline]
fn integer(datum: &Datum) -> Option<i64> {
    match datum {
        Datum::Int2(value) => Some(i64::from(*value)),
        Datum::Int4(value) => Some(i64::from(*value)),
        Datum::Int8(value) => Some(*value),
        _ => None,
    }
}
