//! Numbers as text, written from their last digit. Most of what leaves the server is short numbers and moments, and `format!` costs several times as much for them.

/// Digits of the largest word, zeros behind a point, the point and a sign.
const ROOM: usize = 64;
/// Places behind the point for which there is room.
pub(crate) const PLACES_MAX: u32 = 40;

/// The text of a number.
pub(crate) struct Digits {
    buffer: [u8; ROOM],
    start: usize,
}

impl Digits {
    /// Of `magnitude × 10^-places`, or of the negative of it. `places`: [`PLACES_MAX`] at most.
    pub fn new(is_negative: bool, mut magnitude: u64, places: u32) -> Self {
        let mut digits = Digits { buffer: [b'0'; ROOM], start: ROOM };
        for _ in 0..places {
            digits.put(b'0' + (magnitude % 10) as u8);
            magnitude /= 10;
        }
        if places > 0 {
            digits.put(b'.');
        }
        digits.put(b'0' + (magnitude % 10) as u8);
        magnitude /= 10;
        while magnitude > 0 {
            digits.put(b'0' + (magnitude % 10) as u8);
            magnitude /= 10;
        }
        if is_negative {
            digits.put(b'-');
        }
        digits
    }

    fn put(&mut self, byte: u8) {
        self.start -= 1;
        self.buffer[self.start] = byte;
    }

    /// It.
    pub fn as_str(&self) -> &str {
        // ASCII, whatever the number is.
        std::str::from_utf8(&self.buffer[self.start..]).unwrap_or_default()
    }
}

/// Appends an integer.
pub(crate) fn push_integer(out: &mut String, n: i64) {
    out.push_str(itoa::Buffer::new().format(n));
}

/// Appends a number with at least `width` digits, 20 at most.
pub(crate) fn push_padded(out: &mut String, n: u64, width: usize) {
    let mut digits = Digits::new(false, n, 0);
    // The buffer is full of zeros.
    digits.start = digits.start.min(ROOM - width.min(20));
    out.push_str(digits.as_str());
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn numbers_look_as_the_standard_library_writes_them(n: i64, width in 0_usize..=20) {
            let (mut written, mut padded) = (String::new(), String::new());
            push_integer(&mut written, n);
            push_padded(&mut padded, n.unsigned_abs(), width);
            proptest::prop_assert_eq!(written, n.to_string());
            proptest::prop_assert_eq!(padded, format!("{:0width$}", n.unsigned_abs()));
        }
    }

    #[test]
    fn places_stand_behind_a_point() {
        let shown = |is_negative, magnitude, places| Digits::new(is_negative, magnitude, places).as_str().to_owned();
        assert_eq!(shown(false, 12345, 2), "123.45");
        assert_eq!(shown(true, 5, 3), "-0.005");
        assert_eq!(shown(false, 0, 2), "0.00");
        assert_eq!(shown(true, u64::MAX, PLACES_MAX), format!("-0.{:0>40}", u64::MAX));
    }
}
