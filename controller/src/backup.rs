//! Backups of a controller's data folder: an archive with the database as it was at one instant, the certificate and
//! the result files. The controller may run meanwhile.

use std::fs::File;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

use anyhow::{Context as _, bail};
use splay_model::quantity::size_text;

use crate::config::Config;
use crate::disk::{reserve_of, space};
use crate::store::Store;

const DATABASE: &str = "controller.db";

/// Other files and folders of the data folder, as far as they are there.
const OTHERS: [&str; 2] = ["tls", "url"];

const RESULTS: &str = "results";

/// Writes a backup. It appears under its name when it is whole.
pub async fn back_up(config: &Config, file: &Path, with_results: bool) -> anyhow::Result<()> {
    if config.database.is_some() {
        bail!("the database is not in the data folder: back it up with its own tools, such as pg_dump");
    }
    if !config.data.join(DATABASE).exists() {
        bail!("{}: no controller has been started with this data folder", config.data.display());
    }
    let partial = file.with_extension("partial");
    // Beside the archive: the running controller needs the space in its data folder.
    let copy = file.with_extension("database");
    // Left by a backup that was killed.
    let _ = std::fs::remove_file(&copy);
    check_space(config, file, with_results)?;
    let store = Store::connect(&config.database_url()).await?;
    let written = async {
        store.copy_to(&copy).await?;
        // The archive has private keys.
        let private = File::options().write(true).create(true).truncate(true).mode(0o600).open(&partial);
        let mut archive = tar::Builder::new(private.with_context(|| partial.display().to_string())?);
        archive.append_path_with_name(&copy, DATABASE)?;
        let others = OTHERS.into_iter().chain(with_results.then_some(RESULTS));
        for name in others {
            let path = config.data.join(name);
            if path.is_dir() {
                archive.append_dir_all(name, &path)?;
            } else if path.exists() {
                archive.append_path_with_name(&path, name)?;
            }
        }
        archive.into_inner()?.sync_all()?;
        std::fs::rename(&partial, file).with_context(|| file.display().to_string())
    };
    let result = written.await;
    let _ = std::fs::remove_file(&copy);
    result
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
    let new = !data.exists();
    let partial = data.join("restore.partial");
    // Left by a restoration that was killed.
    let _ = std::fs::remove_dir_all(&partial);
    std::fs::create_dir_all(&partial).with_context(|| data.display().to_string())?;
    let unpacked = async {
        unpack(file, &partial).with_context(|| format!("{} is no complete backup", file.display()))?;
        if !partial.join(DATABASE).exists() {
            bail!("{} is no backup of a controller", file.display());
        }
        let database = Store::connect(&format!("sqlite:{}", partial.join(DATABASE).display())).await?;
        let damage = database.damage().await;
        database.close().await;
        match damage? {
            Some(damage) => bail!("{}: its database is damaged: {damage}", file.display()),
            None => Ok(()),
        }
    };
    if let Err(error) = unpacked.await {
        let _ = std::fs::remove_dir_all(if new { data } else { &partial });
        return Err(error);
    }
    // A controller starts with a folder that has the database, so that comes last.
    let mut parts: Vec<_> = std::fs::read_dir(&partial)?.collect::<Result<_, _>>()?;
    parts.sort_by_key(|part| part.file_name() == DATABASE);
    for part in parts {
        let place = data.join(part.file_name());
        std::fs::rename(part.path(), &place).with_context(|| place.display().to_string())?;
    }
    std::fs::remove_dir(&partial)?;
    let store = Store::open(&config.database_url()).await?;
    Ok((store.splayds().await?.len(), store.jobs().await?.len()))
}

/// Unpacks an archive, and checks that it has its end.
fn unpack(file: &Path, folder: &Path) -> anyhow::Result<()> {
    const BLOCK: u64 = 512;
    let archive = File::open(file)?;
    let bytes = archive.metadata()?.len();
    let mut end = 0;
    for entry in tar::Archive::new(archive).entries()? {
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
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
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
