//! Keeps the compiler from proving `Send` and `Sync` for a large type again and again.
//!
//! rustc visits every type that a future holds, and caches little of that between `async` functions. For a struct that reaches thousands of
//! types, those visits take most of a crate's compile time. An explicit implementation ends them at the struct.

/// Implements auto traits for a struct, and checks once that each of its fields has them.
///
/// The list must name every field, so the implementations are exactly those that the compiler would derive.
#[macro_export]
macro_rules! impl_auto_traits {
    ($($auto_trait:ident),+ for $name:ident $fields:tt) => {
        $($crate::impl_auto_traits!(@one $auto_trait $name $fields);)+
    };
    (@one $auto_trait:ident $name:ident { $($field:ident),+ $(,)? }) => {
        const _: fn(&$name) = |$name { $($field),+ }| {
            fn check<T: $auto_trait>(_: &T) {}
            $(check($field);)+
        };
        // SAFETY: the pattern above is exhaustive, and each field has the trait.
        #[allow(unsafe_code)]
        unsafe impl $auto_trait for $name {}
    };
}
