//! Draws the overlay that the instances of a run exposed. Pure: data in, SVG out. Equal data give equal text.

#![forbid(unsafe_code)]

mod graph;
mod labels;
mod overlay;
mod ring;
#[cfg(test)]
mod samples;
pub mod svg;
pub mod topology;
mod tree;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

pub use overlay::{InstanceView, Overlay};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PictureKind {
    /// Instances on a circle, positioned by their identifiers.
    Ring,
    /// Parents and children.
    Tree,
    /// Instances and their links.
    Graph,
}

impl PictureKind {
    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            PictureKind::Ring => "ring",
            PictureKind::Tree => "tree",
            PictureKind::Graph => "graph",
        }
    }

    /// The name of the picture's file in the results.
    pub fn file_name(self) -> String {
        format!("{}.svg", self.name())
    }
}

impl PictureKind {
    /// The kinds for which the program declares fields.
    pub fn declared(overlay: &Overlay) -> Vec<PictureKind> {
        let declares = |kind: &PictureKind| {
            overlay.nodes.iter().any(|node| match kind {
                PictureKind::Ring => node.view.id.is_some(),
                PictureKind::Tree => node.view.parent.is_some(),
                PictureKind::Graph => node.view.links.is_some(),
            })
        };
        PictureKind::value_variants().iter().copied().filter(declares).collect()
    }

    /// The kind that users get without a choice.
    pub fn of(overlay: &Overlay) -> PictureKind {
        PictureKind::declared(overlay).first().copied().unwrap_or(PictureKind::Graph)
    }
}

#[derive(Debug, thiserror::Error, PartialEq)]
pub enum PlotError {
    #[error("the application doesn't set the global `view` (see `splay doc view`)")]
    Nothing,
    /// The program declares fields for other pictures only.
    #[error("no instance declares {needed} in its global `view`")]
    Undeclared {
        /// The missing fields.
        needed: &'static str,
    },
    /// An identifier is a number, but no instance declares the size of the ring.
    #[error("`view.id` is a number: `view.size`, which identifiers are below, or `view.bits` is missing")]
    NoSize,
    /// An identifier is outside of the ring.
    #[error("`view.id` of instance {instance} is not below the size of the ring")]
    OutsideRing { instance: u32 },
}

/// Returns the position of each instance on the ring, from 0 to 1, in the order of the overlay; `None`: no instance
/// declares an identifier, or they are on no ring.
pub fn ring_positions(overlay: &Overlay) -> Option<Vec<Option<f64>>> {
    overlay.nodes.iter().find(|node| node.view.id.is_some())?;
    ring::positions(overlay).ok()
}

/// Draws a picture and returns the SVG text.
pub fn draw(kind: PictureKind, overlay: &Overlay) -> Result<String, PlotError> {
    if overlay.nodes.is_empty() {
        return Err(PlotError::Nothing);
    }
    match kind {
        PictureKind::Ring => ring::draw(overlay),
        PictureKind::Tree => tree::draw(overlay),
        PictureKind::Graph => graph::draw(overlay),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "full tier: slow"]
    fn every_size_is_well_formed_and_always_the_same() {
        for n in [1, 2, 5, 50, 200, 500] {
            let mut overlay = samples::ring(n);
            for node in &mut overlay.nodes {
                let parent = (node.instance > 1).then(|| samples::peer(node.instance / 2));
                node.view.parent = Some(parent);
            }
            for kind in PictureKind::value_variants() {
                let text = draw(*kind, &overlay).unwrap();
                let picture = roxmltree::Document::parse(&text).unwrap();
                assert_eq!(samples::of_class(&picture, "node").len() as u32, n, "{kind:?}");
                assert!(picture.descendants().any(|node| node.text() == Some("state & 1")) || n > 300);
                if n < 200 {
                    assert_eq!(text, draw(*kind, &overlay).unwrap());
                }
            }
        }
    }

    #[test]
    fn the_kind_follows_from_the_fields() {
        let mut overlay = samples::ring(2);
        assert_eq!(PictureKind::of(&overlay), PictureKind::Ring);
        overlay.nodes.iter_mut().for_each(|node| node.view.id = None);
        assert_eq!(PictureKind::of(&overlay), PictureKind::Graph);
        overlay.nodes[0].view.parent = Some(None);
        assert_eq!(PictureKind::of(&overlay), PictureKind::Tree);
        assert_eq!(draw(PictureKind::Ring, &Overlay::default()), Err(PlotError::Nothing));
    }

    #[test]
    fn stored_views_are_read_back() {
        let mut overlay = samples::ring(3);
        overlay.nodes[0].view.parent = Some(None);
        overlay.nodes[1].view.parent = Some(Some(samples::peer(1)));
        let text = serde_json::to_string(&overlay).unwrap();
        assert!(text.contains(r#""parent":null"#), "{text}");
        assert_eq!(serde_json::from_str::<Overlay>(&text).unwrap(), overlay);
    }
}
