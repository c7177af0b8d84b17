//! Moves the program's machine code to transparent huge pages.
//!
//! A short statement runs through hundreds of 4 KiB pages of code, once each, so the processor keeps missing its TLB. Linux gives huge pages to
//! anonymous memory but seldom to files. So the node copies its code, and replaces the file's mapping with the copy at the same addresses.

use std::io;
use std::ops::Range;

const HUGE_PAGE_BYTES: usize = 2 << 20;
/// Profilers find the names of functions through the file's mapping. This variable keeps it.
const OFF_VARIABLE: &str = "MERIDIAN_NO_HUGE_PAGES";

/// Moves the code if the system has huge pages and allows it. Returns the bytes of the copy, which stay resident.
pub(super) fn move_code_if_possible() -> usize {
    let setting = std::fs::read_to_string("/sys/kernel/mm/transparent_hugepage/enabled");
    if std::env::var_os(OFF_VARIABLE).is_some() || !setting.is_ok_and(|setting| !setting.contains("[never]")) {
        return 0;
    }
    move_code().unwrap_or_else(|error| {
        tracing::info!(%error, "the code stays on small pages");
        0
    })
}

fn move_code() -> io::Result<usize> {
    let maps = std::fs::read_to_string("/proc/self/maps")?;
    let Some(code) = huge_pages_around(&maps, move_code as fn() -> _ as usize) else { return Ok(0) };
    replace_with_copy(&code)?;
    Ok(code.len())
}

/// The whole huge pages within the readable, executable mapping that has `address`. `maps`: the text of `/proc/self/maps`.
fn huge_pages_around(maps: &str, address: usize) -> Option<Range<usize>> {
    let code_mapping = |line: &str| {
        let (range, rest) = line.split_once(' ')?;
        let (start, end) = range.split_once('-').filter(|_| rest.starts_with("r-xp"))?;
        Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
    };
    let mapping = maps.lines().filter_map(code_mapping).find(|mapping| mapping.contains(&address))?;
    let pages = mapping.start.next_multiple_of(HUGE_PAGE_BYTES)..mapping.end / HUGE_PAGE_BYTES * HUGE_PAGE_BYTES;
    (!pages.is_empty()).then_some(pages)
}

#[allow(unsafe_code)]
fn replace_with_copy(code: &Range<usize>) -> io::Result<()> {
    let (bytes, original) = (code.len(), std::ptr::with_exposed_provenance_mut::<libc::c_void>(code.start));
    let (reserved_bytes, writable) = (bytes + HUGE_PAGE_BYTES, libc::PROT_READ | libc::PROT_WRITE);
    // SAFETY: `code` is mapped, readable and never written, and the copy lies within the new mapping. `mremap` exchanges the two in one step,
    // and they have the same bytes, so threads that run the code meanwhile see no change.
    unsafe {
        let reserved = libc::mmap(std::ptr::null_mut(), reserved_bytes, writable, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS, -1, 0);
        if reserved == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let copy = reserved.map_addr(|address| address.next_multiple_of(HUGE_PAGE_BYTES));
        let is_moved = libc::madvise(copy, bytes, libc::MADV_HUGEPAGE) == 0 && {
            std::ptr::copy_nonoverlapping(original.cast::<u8>(), copy.cast::<u8>(), bytes);
            libc::mprotect(copy, bytes, libc::PROT_READ | libc::PROT_EXEC) == 0
                && libc::mremap(copy, bytes, bytes, libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED, original) != libc::MAP_FAILED
        };
        if is_moved {
            // The margins stay reserved. They were never touched, so they take no memory.
            return Ok(());
        }
        let error = io::Error::last_os_error();
        libc::munmap(reserved, reserved_bytes);
        Err(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_huge_pages_of_code_are_moved() {
        let maps = "100000-300000 r--p 0 08:01 1 /bin/a\n300000-b01000 r-xp 0 08:01 1 /bin/a\nc00000-d00000 r-xp 0 08:01 2 /lib/b\n";
        assert_eq!(huge_pages_around(maps, 0x300100), Some(0x400000..0xa00000));
        assert_eq!((huge_pages_around(maps, 0x200000), huge_pages_around(maps, 0xc00100)), (None, None));
    }

    #[test]
    fn the_program_goes_on_in_the_copy() {
        let maps = || std::fs::read_to_string("/proc/self/maps").unwrap();
        let code = huge_pages_around(&maps(), move_code as fn() -> _ as usize).unwrap();
        let has_huge_pages = std::path::Path::new("/sys/kernel/mm/transparent_hugepage").exists();
        assert_eq!(replace_with_copy(&code).is_ok(), has_huge_pages);
        let anonymous = format!("{:x}-{:x} r-xp 00000000 00:00 0", code.start, code.end);
        assert_eq!(maps().contains(&anonymous), has_huge_pages);
    }
}
