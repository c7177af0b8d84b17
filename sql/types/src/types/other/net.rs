//! `inet`, `cidr`, `macaddr` and `macaddr8`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::error::{Result, SqlError, SqlState};
use crate::types::binary_io::Cursor;
use crate::types::text_io::bad_syntax;

/// An address with the length of its network part. A `cidr` has no bits to the right of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Inet {
    pub address: IpAddr,
    pub bits: u8,
}

/// Whether a value is read or shown as a network or as a host in one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Inet,
    Cidr,
}

fn bad_binary(message: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, message)
}

impl Inet {
    /// A single host.
    pub fn host(address: IpAddr) -> Inet {
        Inet { address, bits: if address.is_ipv4() { 32 } else { 128 } }
    }
    /// Bits that an address of this family has.
    pub fn width(&self) -> u8 {
        if self.address.is_ipv4() { 32 } else { 128 }
    }
    /// The address as a number.
    pub fn number(&self) -> u128 {
        match self.address {
            IpAddr::V4(a) => u128::from(a.to_bits()),
            IpAddr::V6(a) => a.to_bits(),
        }
    }
    /// Another address of the same family and length.
    pub fn with_number(&self, n: u128) -> Inet {
        let address = match self.address {
            IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::from_bits(n as u32)),
            IpAddr::V6(_) => IpAddr::V6(Ipv6Addr::from_bits(n)),
        };
        Inet { address, bits: self.bits }
    }
    /// Ones where the host part is.
    pub fn host_mask(&self) -> u128 {
        let free = u32::from(self.width() - self.bits);
        if free == 128 { u128::MAX } else { (1 << free) - 1 }
    }
    /// Ones where the family has bits.
    pub fn full_mask(&self) -> u128 {
        if self.address.is_ipv4() { u128::from(u32::MAX) } else { u128::MAX }
    }
    /// The same network without its host part.
    pub fn network(&self) -> Inet {
        self.with_number(self.number() & !self.host_mask())
    }
    /// Whether `other` lies in this network (or is it).
    pub fn holds(&self, other: &Inet) -> bool {
        self.width() == other.width() && self.bits <= other.bits && (self.number() ^ other.number()) & !self.host_mask() == 0
    }

    /// Reads either type.
    ///
    /// # Errors
    /// `22P02`
    pub(crate) fn parse(text: &str, kind: Kind) -> Result<Inet> {
        let name = if kind == Kind::Cidr { "cidr" } else { "inet" };
        let bad = || bad_syntax(name, text);
        let (address, length) = match text.split_once('/') {
            Some((a, n)) => (a, Some(n)),
            None => (text, None),
        };
        let number = |n: &str, most: u8| {
            let digits = !n.is_empty() && n.bytes().all(|b| b.is_ascii_digit());
            n.parse::<u8>().ok().filter(|bits| digits && *bits <= most).ok_or_else(bad)
        };
        let value = if address.contains(':') {
            let bits = length.map_or(Ok(128), |n| number(n, 128))?;
            Inet { address: IpAddr::V6(address.parse().map_err(|_| bad())?), bits }
        } else {
            let (address, parts, first) = quad(address).ok_or_else(bad)?;
            let bits = match length {
                Some(n) => number(n, 32)?,
                // Without a length `10` is the class A network that it was when networks had classes.
                None if kind == Kind::Cidr => match class_bits(first).max(parts * 8) {
                    8 if first == 224 => 4,
                    bits => bits,
                },
                None => 32,
            };
            if kind == Kind::Inet && bits / 8 > parts {
                return Err(bad());
            }
            Inet { address: IpAddr::V4(address), bits }
        };
        if kind == Kind::Cidr && value.network() != value {
            let e = SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("invalid cidr value: \"{text}\""));
            return Err(e.detail("Value has bits set to right of mask."));
        }
        Ok(value)
    }
    /// Appends the text form: without a length where that says nothing, unless it is a `cidr`.
    pub fn write(&self, kind: Kind, out: &mut String) {
        out.push_str(&self.host_text());
        if kind == Kind::Cidr || self.bits != self.width() {
            out.push_str(&format!("/{}", self.bits));
        }
    }
    /// The address alone.
    pub fn host_text(&self) -> String {
        match self.address {
            // As the resolver library writes them: the last four bytes in dots only after 80 or 96 zero bits.
            IpAddr::V6(a) if matches!(a.segments(), [0, 0, 0, 0, 0, 0, high, _] if high != 0) => {
                format!("::{}", Ipv4Addr::from_bits(a.to_bits() as u32))
            }
            address => address.to_string(),
        }
    }
    /// `abbrev(cidr)`: without the zero bytes that the length makes superfluous.
    pub fn abbreviated(&self) -> String {
        match self.address {
            IpAddr::V4(a) => {
                let kept = usize::from(self.bits.div_ceil(8)).max(1);
                let parts: Vec<String> = a.octets()[..kept].iter().map(u8::to_string).collect();
                format!("{}/{}", parts.join("."), self.bits)
            }
            IpAddr::V6(a) => {
                // Zero groups at the end are left out if the prefix ends before them.
                let kept = &a.segments()[..usize::from(self.bits.div_ceil(16)).max(2)];
                match kept.contains(&0) {
                    true => format!("{}/{}", self.host_text(), self.bits),
                    false => format!("{}/{}", kept.iter().map(|group| format!("{group:x}")).collect::<Vec<_>>().join(":"), self.bits),
                }
            }
        }
    }
    pub(crate) fn write_binary(&self, kind: Kind, out: &mut Vec<u8>) {
        let (family, length) = if self.address.is_ipv4() { (2, 4) } else { (3, 16) };
        out.extend([family, self.bits, u8::from(kind == Kind::Cidr), length]);
        match self.address {
            IpAddr::V4(a) => out.extend(a.octets()),
            IpAddr::V6(a) => out.extend(a.octets()),
        }
    }
    pub(super) fn read_binary(c: &mut Cursor<'_>, kind: Kind) -> Result<Inet> {
        let [family, bits, _, length] = c.array::<4>()?;
        let address = match (family, length) {
            (2, 4) => IpAddr::from(c.array::<4>()?),
            (3, 16) => IpAddr::from(c.array::<16>()?),
            (2 | 3, _) => return Err(bad_binary("invalid length in external \"inet\" value")),
            _ => return Err(bad_binary("invalid address family in external \"inet\" value")),
        };
        let value = Inet { address, bits };
        if bits > value.width() {
            return Err(bad_binary("invalid bits in external \"inet\" value"));
        }
        if kind == Kind::Cidr && value.network() != value {
            return Err(bad_binary("invalid external \"cidr\" value").detail("Value has bits set to right of mask."));
        }
        Ok(value)
    }
    /// Bytes in the order of the values: family, network, its length, then the host.
    pub(super) fn sort_key(&self) -> Vec<u8> {
        let mut out = vec![if self.address.is_ipv4() { 2 } else { 3 }];
        let mut put = |n: u128| out.extend_from_slice(&n.to_be_bytes()[16 - usize::from(self.width() / 8)..]);
        put(self.network().number());
        out.push(self.bits);
        let mut put = |n: u128| out.extend_from_slice(&n.to_be_bytes()[16 - usize::from(self.width() / 8)..]);
        put(self.number());
        out
    }
    pub(super) fn from_sort_key(key: &[u8]) -> Option<Inet> {
        let (address, bits) = match key {
            [2, rest @ ..] if rest.len() == 9 => (IpAddr::from(*rest.last_chunk::<4>()?), rest[4]),
            [3, rest @ ..] if rest.len() == 33 => (IpAddr::from(*rest.last_chunk::<16>()?), rest[16]),
            _ => return None,
        };
        Some(Inet { address, bits })
    }
}

impl Ord for Inet {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        let parts = |v: &Inet| (v.address.is_ipv6(), v.network().number(), v.bits, v.number());
        parts(self).cmp(&parts(other))
    }
}

impl PartialOrd for Inet {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

/// One to four numbers with dots; answers the address, how many numbers there were, and the first.
fn quad(text: &str) -> Option<(Ipv4Addr, u8, u8)> {
    let mut octets = [0u8; 4];
    let mut count = 0;
    for part in text.split('.') {
        if part.is_empty() || part.len() > 3 || !part.bytes().all(|b| b.is_ascii_digit()) {
            return None;
        }
        *octets.get_mut(count)? = part.parse().ok()?;
        count += 1;
    }
    Some((Ipv4Addr::from(octets), count as u8, octets[0]))
}

fn class_bits(first: u8) -> u8 {
    match first {
        240.. => 32,
        224.. => 8,
        192.. => 24,
        128.. => 16,
        _ => 8,
    }
}

/// A hardware address of six or eight bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Mac<const N: usize>(pub [u8; N]);

/// The digits of a hardware address in groups between `:`, `-` or `.`, all separators alike. Those of eight bytes may be grouped at will, those of six
/// by one, two or three bytes.
fn hardware(text: &str, eight: bool) -> Option<Vec<u8>> {
    let text = text.trim_matches(|c: char| c.is_ascii_whitespace() || c == '\x0b');
    let separator = text.chars().find(|c| !c.is_ascii_hexdigit());
    let groups: Vec<&str> = match separator {
        Some(s @ (':' | '-' | '.')) => text.split(s).collect(),
        Some(_) => return None,
        None => vec![text],
    };
    let digits: usize = groups.iter().map(|g| g.len()).sum();
    let single = !eight && matches!(separator, Some(':' | '-')) && groups.len() == 6 && groups.iter().all(|g| matches!(g.len(), 1 | 2));
    let usual = match groups[0].len() {
        4 => matches!(separator, Some('.' | '-')),
        6 => matches!(separator, Some(':' | '-')),
        length => length == 12,
    };
    let even = if eight {
        matches!(digits, 12 | 16) && groups.iter().all(|g| !g.is_empty() && g.len().is_multiple_of(2))
    } else {
        digits == 12 && usual && groups.iter().all(|g| g.len() == groups[0].len())
    };
    if !(single || even) {
        return None;
    }
    let byte = |s: &str| if s.bytes().all(|b| b.is_ascii_hexdigit()) { u8::from_str_radix(s, 16).ok() } else { None };
    if single && !even {
        return groups.iter().map(|g| byte(g)).collect();
    }
    let all: String = groups.concat();
    (0..all.len() / 2).map(|i| byte(all.get(i * 2..i * 2 + 2)?)).collect()
}

impl<const N: usize> Mac<N> {
    fn name() -> &'static str {
        if N == 6 { "macaddr" } else { "macaddr8" }
    }
    /// Reads any of the usual spellings; six bytes become eight with `ff:fe` in the middle.
    ///
    /// # Errors
    /// `22P02`
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let bad = || bad_syntax(Self::name(), text);
        let mut bytes = hardware(text, N == 8).ok_or_else(bad)?;
        if N == 8 && bytes.len() == 6 {
            bytes.splice(3..3, [0xff, 0xfe]);
        }
        bytes.try_into().map(Mac).map_err(|_| bad())
    }
    /// Appends `08:00:2b:01:02:03`.
    pub(crate) fn write(&self, out: &mut String) {
        for (i, b) in self.0.iter().enumerate() {
            out.push_str(&if i > 0 { format!(":{b:02x}") } else { format!("{b:02x}") });
        }
    }
    /// Byte by byte.
    pub fn join(&self, other: &Self, one: fn(u8, u8) -> u8) -> Self {
        Mac(std::array::from_fn(|i| one(self.0[i], other.0[i])))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses() {
        let case = |text: &str, kind| match Inet::parse(text, kind) {
            Ok(v) => {
                let mut out = String::new();
                v.write(kind, &mut out);
                assert_eq!(Inet::from_sort_key(&v.sort_key()), Some(v));
                out
            }
            Err(e) => e.message,
        };
        assert_eq!(case("10", Kind::Cidr), "10.0.0.0/8");
        assert_eq!(case("192.168.1", Kind::Cidr), "192.168.1.0/24");
        assert_eq!(case("192.168.1.5/24", Kind::Cidr), "invalid cidr value: \"192.168.1.5/24\"");
        assert_eq!(case("192.168.1.5/24", Kind::Inet), "192.168.1.5/24");
        assert_eq!(case("192.168.1.5/32", Kind::Inet), "192.168.1.5");
        assert_eq!(case("::ffff:1.2.3.4", Kind::Cidr), "::ffff:1.2.3.4/128");
        assert_eq!(case("2001:4f8:3:ba::/64", Kind::Inet), "2001:4f8:3:ba::/64");
        assert_eq!(case("1.2.3.256", Kind::Inet), "invalid input syntax for type inet: \"1.2.3.256\"");
    }

    #[test]
    fn hardware_addresses() {
        for text in ["08:00:2b:01:02:03", "08-00-2b-01-02-03", "08002b:010203", "08002b-010203", "0800.2b01.0203", "08002b010203"] {
            assert_eq!(Mac::<6>::parse(text).unwrap(), Mac([8, 0, 0x2b, 1, 2, 3]), "{text}");
        }
        assert_eq!(Mac::<8>::parse("08:00:2b:01:02:03").unwrap(), Mac([8, 0, 0x2b, 0xff, 0xfe, 1, 2, 3]));
        assert!(Mac::<6>::parse("08:00:2b:01:02:03:04").is_err());
    }
}
