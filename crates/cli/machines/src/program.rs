//! A program of SPLAY as it is copied to other machines, and what it needs there.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use elf::ElfBytes;
use elf::endian::NativeEndian;
use flate2::Compression;
use flate2::bufread::GzEncoder;
use splay_common::failure::Failure;
use xxhash_rust::xxh3::xxh3_128;

/// The fields of a 64-bit ELF header that lead to the table of sections.
const SECTION_FIELDS: [std::ops::Range<usize>; 2] = [0x28..0x30, 0x3c..0x40];

pub struct Program {
    pub name: &'static str,
    /// Without symbols and debugging data, which can be most of the file.
    pub bytes: Vec<u8>,
    compressed: OnceLock<Vec<u8>>,
    /// Names this build in a machine's cache.
    pub hash: String,
    /// Path of glibc's loader.
    pub loader: String,
    /// It needs glibc 2.N.
    glibc: u32,
}

/// Finds a program in the folder of this one.
pub fn installed_program(name: &str) -> Result<PathBuf, Failure> {
    let own = std::env::current_exe().map_err(Failure::system("find this program"))?;
    let path = own.with_file_name(name);
    if path.is_file() {
        return Ok(path);
    }
    Err(Failure::Testbed(format!(
        "there is no {name} beside {}; in SPLAY's sources, `cargo install --locked --path {}` installs it",
        own.display(),
        name.trim_start_matches("splay-"),
    )))
}

impl Program {
    pub fn read(name: &'static str, path: &Path) -> Result<Program, Failure> {
        let bytes = std::fs::read(path).map_err(|source| Failure::Read { path: path.to_owned(), source })?;
        let unfit =
            || Failure::Testbed(format!("{} is not a program that other machines can run", path.display()));
        Program::parse(name, bytes).ok_or_else(unfit)
    }

    fn parse(name: &'static str, mut bytes: Vec<u8>) -> Option<Program> {
        let file = ElfBytes::<NativeEndian>::minimal_parse(&bytes).ok()?;
        let strings = |section| {
            let (data, _) = file.section_data(&file.section_header_by_name(section).ok()??).ok()?;
            Some(str::from_utf8(data).ok()?.split('\0'))
        };
        let interpreter = file.segments()?.iter().find(|segment| segment.p_type == elf::abi::PT_INTERP)?;
        let loader =
            str::from_utf8(file.segment_data(&interpreter).ok()?).ok()?.trim_end_matches('\0').to_owned();
        // The copy that runs a detached command has no sections.
        let symbols = strings(".dynstr").into_iter().flatten();
        let glibc =
            symbols.filter_map(|text| minor_version(text.strip_prefix("GLIBC_")?)).max().unwrap_or_default();
        let end = file.segments()?.iter().map(|segment| segment.p_offset + segment.p_filesz).max()?;
        bytes.truncate(end as usize);
        SECTION_FIELDS.into_iter().for_each(|field| bytes[field].fill(0));
        Some(Program {
            name,
            hash: format!("{:032x}", xxh3_128(&bytes)),
            bytes,
            compressed: OnceLock::new(),
            loader,
            glibc,
        })
    }

    pub fn gzipped(&self) -> &[u8] {
        self.compressed.get_or_init(|| {
            let mut compressed = Vec::new();
            GzEncoder::new(&self.bytes[..], Compression::fast())
                .read_to_end(&mut compressed)
                .expect("both ends are memory");
            compressed
        })
    }

    /// Checks the output of `uname -sm`, and that of `getconf GNU_LIBC_VERSION`. Without getconf, only the loader can tell.
    pub fn check(&self, system: &str, glibc: &str) -> Result<(), String> {
        let (name, own) = (self.name, format!("Linux {}", std::env::consts::ARCH));
        if system != own {
            return Err(format!("it is {system}, and this {name} is built for {own}"));
        }
        if glibc.strip_prefix("glibc ").and_then(minor_version).is_some_and(|version| version < self.glibc) {
            return Err(format!(
                "it has {glibc}, and this {name} needs 2.{}; `scripts/package` builds programs for glibc 2.28",
                self.glibc
            ));
        }
        Ok(())
    }
}

fn minor_version(version: &str) -> Option<u32> {
    version.strip_prefix("2.")?.split('.').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn architecture_and_glibc_must_fit() {
        let program = Program::read("splay", &std::env::current_exe().unwrap()).unwrap();
        let own = format!("Linux {}", std::env::consts::ARCH);
        assert!(Path::new(&program.loader).is_file(), "{}", program.loader);
        assert_eq!((program.check(&own, "glibc 2.99"), program.check(&own, "")), (Ok(()), Ok(())));
        assert!(
            program
                .check(&own, "glibc 2.9")
                .unwrap_err()
                .starts_with("it has glibc 2.9, and this splay needs")
        );
        assert!(program.check("Linux ppc64le", "glibc 2.99").unwrap_err().starts_with("it is Linux ppc64le"));
    }
}
