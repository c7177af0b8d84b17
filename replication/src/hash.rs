//! A hash that is the same on every node and in every release.

/// Mixes two numbers, with the finalizer of SplitMix64.
pub(crate) fn pair(first: u64, second: u64) -> u64 {
    let value = first.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(second);
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}
