//! Edits the bytes of a shared library: the names that it imports, and the libraries that it links to.
//!
//! An import keeps its length, so it's renamed in place. A dependency's new path is usually longer than its name, so the
//! paths go into a new segment at the end of the file, as with patchelf.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use elf::ElfBytes;
use elf::abi::{DT_NEEDED, PF_R, PT_GNU_RELRO, PT_LOAD, PT_NOTE, SHT_DYNAMIC, SHT_GNU_VERNEED};
use elf::endian::NativeEndian;
use elf::file::Class;
use elf::section::SectionHeader;
use elf::string_table::StringTable;

/// The largest page size of the supported processors.
const PAGE_BYTES: u64 = 1 << 16;

/// The size of an `Elf64_Dyn`, and the offset of its value.
const DYNAMIC_ENTRY_BYTES: usize = 16;
const DYNAMIC_VALUE: usize = 8;

/// The offsets of `vn_file` and `vn_next` in an `Elf64_Verneed`.
const VERSION_FILE: usize = 4;
const VERSION_NEXT: usize = 12;

/// A 64-bit ELF library.
pub struct Library {
    bytes: Vec<u8>,
    dynamic: SectionHeader,
    names: SectionHeader,
}

impl Library {
    pub fn read(path: &Path) -> Option<Library> {
        let bytes = fs::read(path).ok()?;
        let file = ElfBytes::<NativeEndian>::minimal_parse(&bytes).ok()?;
        let sections = file.section_headers().filter(|_| file.ehdr.class == Class::ELF64)?;
        let dynamic = sections.iter().find(|section| section.sh_type == SHT_DYNAMIC)?;
        let names = sections.get(dynamic.sh_link as usize).ok()?;
        file.section_data(&dynamic).and(file.section_data(&names)).ok()?;
        Some(Library { bytes, dynamic, names })
    }

    fn parsed(&self) -> ElfBytes<'_, NativeEndian> {
        ElfBytes::minimal_parse(&self.bytes).expect("it was parsed before")
    }

    /// Whether a file is a library for the same word size and processor.
    pub fn can_link(&self, path: &Path) -> bool {
        let mut header = [0; 20];
        File::open(path).and_then(|mut file| file.read_exact(&mut header)).is_ok()
            && header[..6] == self.bytes[..6]
            && header[18..] == self.bytes[18..20]
    }

    fn word(&self, at: usize) -> Option<u32> {
        Some(u32::from_ne_bytes(*self.bytes.get(at..)?.first_chunk()?))
    }

    /// Returns the string whose offset is stored at `field`.
    fn string(&self, field: usize) -> Option<Vec<u8>> {
        let names = StringTable::new(&self.bytes[self.names.sh_offset as usize..]);
        Some(names.get_raw(self.word(field)? as usize).ok()?.to_vec())
    }

    /// Returns the file offsets of the values of the dynamic entries with this tag.
    fn fields(&self, tag: i64) -> Vec<usize> {
        let start = self.dynamic.sh_offset as usize;
        let entries = (start..start + self.dynamic.sh_size as usize).step_by(DYNAMIC_ENTRY_BYTES);
        entries
            .filter(|&at| self.bytes[at..].starts_with(&tag.to_ne_bytes()))
            .map(|at| at + DYNAMIC_VALUE)
            .collect()
    }

    /// Returns the strings of the dynamic entries with this tag.
    pub fn strings(&self, tag: i64) -> Vec<Vec<u8>> {
        self.fields(tag).into_iter().filter_map(|field| self.string(field)).collect()
    }

    /// Makes the chosen imports begin with `l53`, and returns whether there were any.
    pub fn rename_imports(&mut self, is_chosen: fn(&[u8]) -> bool) -> Option<bool> {
        let (symbols, names) = self.parsed().dynamic_symbol_table().ok()??;
        let mut offsets = Vec::new();
        for symbol in symbols.iter().filter(|symbol| symbol.is_undefined()) {
            if is_chosen(names.get_raw(symbol.st_name as usize).ok()?) {
                offsets.push(self.names.sh_offset as usize + symbol.st_name as usize);
            }
        }
        for &offset in &offsets {
            self.bytes[offset..offset + 3].copy_from_slice(b"l53");
        }
        Some(!offsets.is_empty())
    }

    /// Returns the file offsets of the fields that name a dependency. The list of required versions names it again.
    fn dependency_fields(&self) -> Option<Vec<usize>> {
        let mut fields = self.fields(DT_NEEDED);
        for section in self.parsed().section_headers()?.iter().filter(|one| one.sh_type == SHT_GNU_VERNEED) {
            let mut at = section.sh_offset as usize;
            for _ in 0..section.sh_info {
                fields.push(at + VERSION_FILE);
                at += self.word(at + VERSION_NEXT)? as usize;
            }
        }
        Some(fields)
    }

    /// Returns the library's bytes, with these paths in place of the names of its dependencies.
    pub fn relink(mut self, links: &BTreeMap<Vec<u8>, PathBuf>) -> Option<Vec<u8>> {
        if links.is_empty() {
            return Some(self.bytes);
        }
        let (header, segments) = (self.parsed().ehdr, self.parsed().segments()?.iter().collect::<Vec<_>>());
        let last = segments.iter().rposition(|segment| segment.p_type == PT_LOAD)?;
        let address = (segments[last].p_vaddr + segments[last].p_memsz).next_multiple_of(PAGE_BYTES);
        // The new segment takes the header of one that the library can do without. It has to follow the other loaded ones.
        let spare = |kind| (last..segments.len()).find(|&index| segments[index].p_type == kind);
        let spare = spare(PT_NOTE).or_else(|| spare(PT_GNU_RELRO))?;

        let mut paths = Vec::new();
        for field in self.dependency_fields()? {
            let Some(path) = links.get(&self.string(field)?) else { continue };
            let offset = u32::try_from(address + paths.len() as u64 - self.names.sh_addr).ok()?;
            self.bytes[field..field + 4].copy_from_slice(&offset.to_ne_bytes());
            paths.extend([path.as_os_str().as_bytes(), b"\0"].concat());
        }
        let (start, size) = ((self.bytes.len() as u64).next_multiple_of(PAGE_BYTES), paths.len() as u64);
        self.bytes.resize(start as usize, 0);
        self.bytes.extend(paths);

        let mut segment = [PT_LOAD, PF_R].map(u32::to_ne_bytes).concat();
        segment.extend([start, address, address, size, size, PAGE_BYTES].map(u64::to_ne_bytes).concat());
        let at = header.e_phoff as usize + spare * usize::from(header.e_phentsize);
        self.bytes[at..at + segment.len()].copy_from_slice(&segment);
        Some(self.bytes)
    }
}
