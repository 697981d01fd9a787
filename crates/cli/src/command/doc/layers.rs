//! Documents the bundled protocols that programs can start as layers.
//!
//! Their sources read like pseudo-code and have no annotations. But each header names the protocol's interface and lists its
//! settings, so this file assembles an annotated stub from the header and from `interfaces/`. The stub serves both editors and
//! `splay doc`.

use std::fmt::Write as _;

use splay_common::shipped::{self, Application};
use splay_reference::annotations::parse;
use splay_reference::catalogue::Named;
use splay_reference::generate::File;

/// Each interface's name in a header, the class of its layers, and its annotations.
const INTERFACES: [(&str, &str, &str); 4] = [
    ("membership", "Overlay", include_str!("interfaces/membership.lua")),
    ("broadcast", "Channel", include_str!("interfaces/broadcast.lua")),
    ("routing", "Ring", include_str!("interfaces/routing.lua")),
    ("log", "Log", include_str!("interfaces/log.lua")),
];

/// What a program may use of any layer. Unlike `splay.layer.Layer`, it has no other fields, so that editors notice misspellings.
const RUNNING: &str = include_str!("interfaces/running.lua");

pub fn catalogue() -> Vec<Named> {
    sources().map(|(name, source)| (name, parse(&source))).collect()
}

pub fn stubs() -> impl Iterator<Item = File> {
    sources().map(|(name, source)| File {
        path: format!("library/{name}.lua"),
        text: format!("---@meta {name}\n\n{source}"),
    })
}

fn sources() -> impl Iterator<Item = (&'static str, String)> {
    shipped::all().iter().filter_map(|application| Some((application.name, annotated(application)?)))
}

/// `None`: the application isn't a layer.
fn annotated(application: &Application) -> Option<String> {
    let (name, interface) = (application.name, *application.field("Interface").first()?);
    let (_, class, annotations) = INTERFACES.iter().find(|(known, ..)| *known == interface)?;
    let text = format!(
        "--- {summary}\n\
         ---\n\
         --- This layer has the {interface} interface. `splay apps {name}` describes the protocol.\n\
         \n\
         ---@class splay.PROTOCOL\n\
         ---@field [any] any\n\
         local M = {{}}\n\
         \n\
         {RUNNING}\n\
         \n\
         ---@class splay.PROTOCOL.Settings: splay.PROTOCOL.Callbacks\n\
         {settings}\
         ---@field [string] any\n\
         \n\
         --- Starts the layer.\n\
         ---@param settings splay.PROTOCOL.Settings?\n\
         ---@return splay.PROTOCOL.{class}\n\
         function M.start(settings) end\n\
         \n\
         {annotations}\n\
         return M\n",
        summary = application.summary(),
        settings = settings(application),
    );
    Some(text.replace("---@meta\n", "").replace("PROTOCOL", name))
}

/// A field for each setting. A line of the header has one or more `name=default`, two spaces, and a description.
fn settings(application: &Application) -> String {
    let mut fields = String::new();
    for (names, about) in application.field("Settings").iter().filter_map(|line| line.split_once("  ")) {
        for setting in names.split(", ").filter(|setting| !setting.is_empty()) {
            let (name, default) = setting.split_once('=').unwrap_or((setting, ""));
            let (kind, default) = match default {
                "true" | "false" => ("boolean", format!(" (default: {default})")),
                _ if default.parse::<f64>().is_ok() => ("number", format!(" (default: {default})")),
                _ => ("any", String::new()),
            };
            writeln!(fields, "---@field {name} {kind}? {}{default}", about.trim()).expect("to a string");
        }
    }
    fields
}
