//! Boxes large futures without copying them.

use std::pin::Pin;

/// `Box::pin(make())`. Allocating first lets the compiler build the future in its box, where it would otherwise copy kilobytes of unused state.
#[inline(always)]
pub(super) fn in_place<F>(make: impl FnOnce() -> F) -> Pin<Box<F>> {
    Box::into_pin(Box::write(Box::new_uninit(), make()))
}
