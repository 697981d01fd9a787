"""Packs programs as a Python wheel, so that pipx, uv or pip put them on the PATH. `scripts/package` calls it."""

import argparse
import base64
import hashlib
import platform
import stat
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
LICENSES = ["LICENSE-APACHE", "LICENSE-MIT"]


def lines(*texts: str) -> bytes:
    return "".join(f"{text}\n" for text in texts).encode()


def description(version: str, tag: str) -> dict[str, bytes]:
    """The files of the folder `.dist-info`, without the list of all files."""
    metadata = lines(
        "Metadata-Version: 2.4",
        "Name: splay",
        f"Version: {version}",
        "Summary: Write, run and evaluate distributed applications",
        "License-Expression: MIT OR Apache-2.0",
        *(f"License-File: {name}" for name in LICENSES),
    )
    wheel = lines("Wheel-Version: 1.0", "Generator: splay", "Root-Is-Purelib: false", f"Tag: {tag}")
    licenses = {f"licenses/{name}": (ROOT / name).read_bytes() for name in LICENSES}
    return {"METADATA": metadata, "WHEEL": wheel, **licenses}


def record_row(name: str, content: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
    return f"{name},sha256={digest},{len(content)}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--version", required=True)
    parser.add_argument("--glibc", required=True, help="the version that the programs need")
    parser.add_argument("--out", required=True, type=Path, help="the folder of the wheel")
    parser.add_argument("programs", nargs="+", type=Path)
    args = parser.parse_args()

    stem = f"splay-{args.version}"
    tag = f"py3-none-manylinux_{args.glibc.replace('.', '_')}_{platform.machine()}"
    programs = {f"{stem}.data/scripts/{path.name}": path.read_bytes() for path in args.programs}
    files = programs | {f"{stem}.dist-info/{name}": text for name, text in description(args.version, tag).items()}
    record = f"{stem}.dist-info/RECORD"
    files[record] = lines(*(record_row(name, content) for name, content in files.items()), f"{record},,")

    with zipfile.ZipFile(args.out / f"{stem}-{tag}.whl", "w") as wheel:
        for name, content in files.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = (stat.S_IFREG | (0o755 if name in programs else 0o644)) << 16
            wheel.writestr(entry, content, zipfile.ZIP_DEFLATED)


if __name__ == "__main__":
    main()
