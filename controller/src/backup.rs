//! Backups of a controller's data folder: an archive with the database as it was at one instant, the certificate and
//! the result files. The controller may run meanwhile.

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, bail};
use splay_files::private;
use splay_model::quantity::size_text;

use crate::config::Config;
use crate::disk::{reserve_of, space};
use crate::store::{Store, file_url};

const DATABASE: &str = "controller.db";

/// The files that SQLite keeps beside it.
const JOURNALS: [&str; 3] = ["controller.db-wal", "controller.db-shm", "controller.db-journal"];

/// Other files and folders of the data folder, as far as they are there.
const OTHERS: [&str; 2] = ["tls", "url"];

const RESULTS: &str = "results";

/// The names in a data folder that a backup reads.
fn parts() -> impl Iterator<Item = &'static str> {
    [DATABASE, RESULTS].into_iter().chain(JOURNALS).chain(OTHERS)
}

fn folder_of(file: &Path) -> &Path {
    file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Writes a backup. It appears under its name when it is whole.
pub async fn back_up(config: &Config, file: &Path, with_results: bool) -> anyhow::Result<()> {
    if config.database.is_some() {
        bail!("the database is not in the data folder: back it up with its own tools, such as pg_dump");
    }
    if with_results && config.results.as_ref().is_some_and(|results| *results != config.data.join(RESULTS)) {
        bail!(
            "the results are not in the data folder: copy their folder yourself, and pass --without-results"
        );
    }
    if !config.data.join(DATABASE).exists() {
        bail!("{}: no controller has been started with this data folder", config.data.display());
    }
    let about_file = || file.display().to_string();
    let folder = folder_of(file).canonicalize().with_context(about_file)?;
    let (place, data) = (folder.join(file.file_name().unwrap_or_default()), config.data.canonicalize()?);
    if parts().any(|name| place.starts_with(data.join(name))) {
        bail!("{} is part of the controller's data: write the backup elsewhere", file.display());
    }
    check_space(config, file, with_results)?;
    // Beside the archive: the running controller needs the space in its data folder.
    let scratch = private::temporary_folder(&folder, "splay-backup-").with_context(about_file)?;
    let (copy, partial) = (scratch.path().join(DATABASE), scratch.path().join("archive"));
    Store::connect(&config.database_url()).await?.copy_to(&copy).await?;
    // The archive has private keys.
    let mut archive = tar::Builder::new(private::create(&partial).with_context(about_file)?);
    archive.append_path_with_name(&copy, DATABASE)?;
    for name in OTHERS.into_iter().chain(with_results.then_some(RESULTS)) {
        let path = config.data.join(name);
        if path.is_dir() {
            archive.append_dir_all(name, &path)?;
        } else if path.exists() {
            archive.append_path_with_name(&path, name)?;
        }
    }
    archive.into_inner()?.sync_all()?;
    std::fs::rename(&partial, file).with_context(about_file)
}

/// Unpacks a backup into the data folder, which must have no controller. Returns the numbers of splayds and jobs.
pub async fn restore(config: &Config, file: &Path) -> anyhow::Result<(usize, usize)> {
    if config.database.is_some() {
        bail!("a backup holds an SQLite database: leave out --database");
    }
    let data = &config.data;
    if data.join(DATABASE).exists() {
        bail!("{} has the data of a controller: name another folder with --data", data.display());
    }
    let is_new = !data.exists();
    private::create_own_folder(data).with_context(|| data.display().to_string())?;
    if let Err(error) = fill_folder(data, file).await {
        if is_new {
            let _ = std::fs::remove_dir(data);
        }
        return Err(error);
    }
    let store = Store::open(&config.database_url()).await?;
    Ok((store.splayds().await?.len(), store.jobs().await?.len()))
}

/// Moves the parts of a backup into the data folder once they're known to be whole, and to replace nothing.
async fn fill_folder(data: &Path, file: &Path) -> anyhow::Result<()> {
    let scratch =
        private::temporary_folder(data, "splay-restore-").with_context(|| data.display().to_string())?;
    let unpacked = scratch.path();
    unpack(file, unpacked).with_context(|| format!("{} is no complete backup", file.display()))?;
    if !unpacked.join(DATABASE).exists() {
        bail!("{} is no backup of a controller", file.display());
    }
    let database = Store::connect(&file_url(&unpacked.join(DATABASE))).await?;
    let damage = database.damage().await;
    database.close().await;
    if let Some(damage) = damage? {
        bail!("{}: its database is damaged: {damage}", file.display());
    }
    let mut names = Vec::new();
    for part in std::fs::read_dir(unpacked)? {
        names.push(part?.file_name());
    }
    for name in names.iter().cloned().chain(JOURNALS.map(Into::into)) {
        let place = data.join(name);
        if place.symlink_metadata().is_ok() {
            bail!("{} is in the way: move it, or name another folder with --data", place.display());
        }
    }
    // A controller starts with a folder that has the database, so that comes last.
    names.sort_by_key(|name| name == DATABASE);
    for name in names {
        let place = data.join(&name);
        std::fs::rename(unpacked.join(name), &place).with_context(|| place.display().to_string())?;
    }
    Ok(())
}

/// Unpacks an archive, and checks that it has its end.
fn unpack(file: &Path, folder: &Path) -> anyhow::Result<()> {
    const BLOCK: u64 = 512;
    let archive = File::open(file)?;
    let bytes = archive.metadata()?.len();
    let mut end = 0;
    let mut archive = tar::Archive::new(archive);
    archive.set_mask(0o077);
    for entry in archive.entries()? {
        let mut entry = entry?;
        entry.unpack_in(folder)?;
        end = entry.raw_file_position() + entry.size().next_multiple_of(BLOCK);
    }
    // Two empty blocks follow the last file.
    if bytes < end + 2 * BLOCK {
        bail!("the archive is cut short at byte {bytes}");
    }
    Ok(())
}

/// Refuses a backup that would fill a disk. The one of the controller keeps its reserve.
fn check_space(config: &Config, file: &Path, with_results: bool) -> anyhow::Result<()> {
    let folder = folder_of(file);
    let Some((free, total)) = space(folder) else { return Ok(()) };
    let device = |path: &Path| std::fs::metadata(path).map(|about| about.dev()).ok();
    let reserve = if device(folder) == device(&config.data) {
        reserve_of(total, config.min_free_disk_bytes)
    } else {
        0
    };
    // The copy of the database briefly exists twice: as a file and in the archive.
    let results = if with_results { size_of(&config.data.join(RESULTS)) } else { 0 };
    let needed = 2 * size_of(&config.data.join(DATABASE)) + results;
    if needed + reserve > free {
        bail!(
            "{}: the backup needs up to {}, and the disk has {}, of which {} stay free for the controller: write it to \
             another disk",
            file.display(),
            size_text(needed),
            size_text(free),
            size_text(reserve)
        );
    }
    Ok(())
}

/// Bytes of a file, or of all files in a folder.
fn size_of(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| size_of(&entry.path())).sum(),
        Err(_) => std::fs::symlink_metadata(path).map_or(0, |about| about.len()),
    }
}
