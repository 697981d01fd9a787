//! Draws a topology as SVG. Pure: a graph in, SVG out.

use std::collections::BTreeSet;
use std::fmt::Write;

use splay_model::quantity::{rate_text, share_text, short_duration_text};
use splay_model::topology::{Graph, Link, Role};

use crate::graph::layout::place_nodes;
use crate::svg::escape;

/// Side of the picture and margin inside of it, in pixels.
const PICTURE_SIDE: f64 = 800.0;
const MARGIN: f64 = 40.0;

const HOST_RADIUS: f64 = 4.0;
const ROUTER_RADIUS: f64 = 6.0;

/// Length of the arrowhead in the middle of a one-way link, in pixels.
const ARROW_LENGTH: f64 = 10.0;

/// With more vertices than this, names are omitted.
const MAX_NAMED_VERTICES: usize = 80;

/// Draws the graph and marks these links.
pub fn draw(graph: &Graph, marked: &[u32]) -> String {
    let points = fitted(&points(graph));
    let marked: BTreeSet<(u32, u32)> = marked
        .iter()
        .map(|&number| &graph.links()[number as usize])
        .map(|link| (link.from.min(link.to), link.from.max(link.to)))
        .collect();
    // Writing to a string cannot fail.
    let mut svg = String::new();
    let _ = writeln!(
        svg,
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {PICTURE_SIDE} {PICTURE_SIDE}\" font-family=\"sans-serif\" font-size=\"10\">"
    );
    let _ = writeln!(svg, "<rect width=\"{PICTURE_SIDE}\" height=\"{PICTURE_SIDE}\" fill=\"white\"/>");
    let mut drawn = BTreeSet::new();
    for (number, link) in (0..).zip(graph.links()) {
        let ends = (link.from.min(link.to), link.from.max(link.to));
        if !drawn.insert(ends) {
            continue;
        }
        let [(x1, y1), (x2, y2)] = [link.from, link.to].map(|end| points[end as usize]);
        let (colour, width) = if marked.contains(&ends) { ("#d62728", 3.0) } else { ("#b0b0b0", 1.0) };
        let mut label = short_duration_text(link.latency);
        if let Some(bits) = link.bandwidth_bps {
            let _ = write!(label, ", {}", rate_text(bits));
        }
        if link.loss > 0.0 {
            let _ = write!(label, ", loss {}", share_text(link.loss));
        }
        if graph.is_one_way(number) {
            label.push_str(", one-way");
            svg.push_str(&arrowhead((x1, y1), (x2, y2), colour));
        }
        let _ = writeln!(
            svg,
            "<line x1=\"{x1:.1}\" y1=\"{y1:.1}\" x2=\"{x2:.1}\" y2=\"{y2:.1}\" stroke=\"{colour}\" \
             stroke-width=\"{width}\"><title>{label}</title></line>"
        );
    }
    for (index, vertex) in graph.vertices().iter().enumerate() {
        let (x, y) = points[index];
        let name = escape(&vertex.name);
        let (radius, fill) = match vertex.role {
            Role::Host => (HOST_RADIUS, "#1f77b4"),
            Role::Router => (ROUTER_RADIUS, "#ff7f0e"),
        };
        let _ = writeln!(
            svg,
            "<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"{radius}\" fill=\"{fill}\"><title>{name}</title></circle>"
        );
        if graph.vertices().len() <= MAX_NAMED_VERTICES {
            let _ = writeln!(svg, "<text x=\"{:.1}\" y=\"{:.1}\">{name}</text>", x + 7.0, y + 3.0);
        }
    }
    svg.push_str("</svg>\n");
    svg
}

/// A triangle halfway between two points, which points at the second.
fn arrowhead((x1, y1): (f64, f64), (x2, y2): (f64, f64), colour: &str) -> String {
    let (x, y) = ((x1 + x2) / 2.0, (y1 + y2) / 2.0);
    let degrees = (y2 - y1).atan2(x2 - x1).to_degrees();
    let half = ARROW_LENGTH / 2.0;
    format!(
        "<polygon points=\"{half},0 -{half},4 -{half},-4\" fill=\"{colour}\" \
         transform=\"translate({x:.1} {y:.1}) rotate({degrees:.0})\"/>\n"
    )
}

/// Positions from the file, or else a force-directed layout.
fn points(graph: &Graph) -> Vec<(f64, f64)> {
    let given: Option<Vec<(f64, f64)>> = graph.vertices().iter().map(|vertex| vertex.at).collect();
    if let Some(given) = given {
        // The y axis of SVG points down.
        return given.into_iter().map(|(x, y)| (x, -y)).collect();
    }
    // The two directions of a link count once.
    let ends = |link: &Link| (link.from.min(link.to) as usize, link.from.max(link.to) as usize);
    let links: BTreeSet<(usize, usize)> = graph.links().iter().map(ends).collect();
    place_nodes(&vec![ROUTER_RADIUS; graph.vertices().len()], &Vec::from_iter(links), PICTURE_SIDE)
}

/// Scales the points to fill the picture.
fn fitted(points: &[(f64, f64)]) -> Vec<(f64, f64)> {
    let range = |of: fn(&(f64, f64)) -> f64| {
        let values = points.iter().map(of);
        let (least, most) = values.fold((f64::MAX, f64::MIN), |(least, most), v| (least.min(v), most.max(v)));
        (least, (most - least).max(1e-9))
    };
    let ((left, width), (top, height)) = (range(|point| point.0), range(|point| point.1));
    let scale = (PICTURE_SIDE - 2.0 * MARGIN) / width.max(height);
    let place = |&(x, y): &(f64, f64)| {
        (
            PICTURE_SIDE / 2.0 + (x - left - width / 2.0) * scale,
            PICTURE_SIDE / 2.0 + (y - top - height / 2.0) * scale,
        )
    };
    points.iter().map(place).collect()
}

#[cfg(test)]
mod tests {
    use splay_model::seed::Seed;
    use std::time::Duration;

    use splay_model::topology::{Generator, Routes, Vertex};

    use super::*;

    #[test]
    fn every_vertex_and_link_is_drawn_once() {
        let graph = "dumbbell:n=6".parse::<Generator>().unwrap().generate(6, Seed::new(1)).unwrap();
        let mut routes = Routes::new(graph);
        let sites = routes.graph().sites().to_vec();
        let path = routes.route(sites[0], sites[5]).unwrap();
        let svg = draw(routes.graph(), &path.links);
        assert_eq!(svg.matches("<circle").count(), 8);
        assert_eq!(svg.matches("<line").count(), 7);
        assert_eq!(svg.matches("#d62728").count(), 3, "access, middle, access");
        assert!(svg.contains("<title>20ms, 10Mbps</title>"));
    }

    #[test]
    fn one_way_links_have_an_arrowhead() {
        let vertex = |at| Vertex { name: "v".to_owned(), role: Role::Host, at: Some(at) };
        let link = |(from, to)| Link {
            from,
            to,
            latency: Duration::from_millis(1),
            bandwidth_bps: None,
            loss: 0.0,
            queue_packets: None,
        };
        let vertices = [(0.0, 0.0), (1.0, 0.0), (1.0, 1.0)].map(vertex);
        let links = [(0, 1), (1, 0), (1, 2), (2, 0)].map(link);
        let svg = draw(&Graph::directed(vertices.into(), links.into(), vec![0, 1, 2]).unwrap(), &[]);
        assert_eq!((svg.matches("<line").count(), svg.matches("<polygon").count()), (3, 2));
        // Upwards, and back down to the left.
        assert!(svg.contains("rotate(-90)") && svg.contains("rotate(135)"), "{svg}");
    }

    #[test]
    fn vertices_without_places_are_spread_out() {
        let vertex = |name: &str| Vertex { name: name.to_owned(), role: Role::Host, at: None };
        let link = |from, to| Link {
            from,
            to,
            latency: Duration::from_millis(1),
            bandwidth_bps: None,
            loss: 0.0,
            queue_packets: None,
        };
        let graph =
            Graph::new(["a<", "b", "c"].map(vertex).into(), vec![link(0, 1), link(1, 2)], vec![0, 1, 2])
                .unwrap();
        let svg = draw(&graph, &[]);
        assert!(!svg.contains("NaN") && svg.contains("a&lt;"), "{svg}");
    }
}
