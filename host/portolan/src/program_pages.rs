//! Unmaps the pages of the program that the start has touched.
//!
//! Starting reads the relocations, the command line's parser and the set-up code of every part, and the kernel maps
//! many neighbouring pages with each one that is read. Most of them are never used again, but they would make up two
//! thirds of an idle member's resident memory. A page that is needed later is mapped again from the page cache.

#![allow(unsafe_code, reason = "madvise has no safe call")]

use std::ops::Range;
use std::{env, fs};

use nix::libc::{MADV_DONTNEED, madvise};

/// Does nothing where `/proc` cannot be read.
pub(crate) fn release() {
    let (Ok(program), Ok(mappings)) = (env::current_exe(), fs::read_to_string("/proc/self/smaps"))
    else {
        return;
    };
    for pages in unchanged(&mappings, &program.to_string_lossy()) {
        // SAFETY: the range is a read-only mapping of the program's file in which no page has a private copy. The
        // kernel fills it again with the same bytes when it is next read.
        unsafe { madvise(pages.start as *mut _, pages.len(), MADV_DONTNEED) };
    }
}

/// The read-only mappings of the file `program` in which no page was ever written, from the text of `smaps`.
fn unchanged(mappings: &str, program: &str) -> Vec<Range<usize>> {
    let (mut found, mut candidate) = (Vec::new(), None);
    for line in mappings.lines() {
        let mut words = line.split_whitespace();
        let (first, second) = (words.next().unwrap_or_default(), words.next());
        match first {
            // Tables that were relocated and then protected are read-only, too. They show as private pages.
            "Anonymous:" | "Swap:" if second != Some("0") => candidate = None,
            "VmFlags:" => found.extend(candidate.take()),
            _ if first.ends_with(':') => {}
            _ => {
                let is_ours = line.find('/').is_some_and(|at| line[at..] == *program);
                candidate =
                    range(first).filter(|_| is_ours && matches!(second, Some("r--p" | "r-xp")));
            }
        }
    }
    found
}

fn range(text: &str) -> Option<Range<usize>> {
    let (start, end) = text.split_once('-')?;
    Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pages_that_the_file_can_restore_are_released() {
        let mappings = [
            ("1000-2000 r--p", "/opt/my portolan", 0, 0),
            ("2000-3000 r-xp", "/opt/my portolan", 0, 0),
            ("3000-4000 r--p", "/opt/my portolan", 4, 0),
            ("4000-5000 r--p", "/opt/my portolan", 0, 4),
            ("5000-6000 rw-p", "/opt/my portolan", 0, 0),
            ("6000-7000 r-xp", "/usr/lib/libc.so.6", 0, 0),
            ("7000-8000 r-xp", "", 0, 0),
        ];
        let text = mappings.map(|(head, file, private, swapped)| {
            format!("{head} 00000000 fe:00 7   {file}\nAnonymous: {private} kB\nSwap: {swapped} kB\nVmFlags: rd mr\n")
        });
        assert_eq!(unchanged(&text.concat(), "/opt/my portolan"), [0x1000..0x2000, 0x2000..0x3000]);
    }
}
