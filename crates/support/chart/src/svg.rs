//! Writes pictures as SVG.

use crate::Chart;
use crate::picture::{Anchor, Colour, Paint, Picture, Pixel, Shape, Stroke, Text};

/// Units of the coordinates in a pixel. Whole numbers keep the file short.
const UNITS: f64 = 8.0;

const NAMESPACE: &str = "http://www.w3.org/2000/svg";

/// Draws charts below each other.
pub fn stacked_svg(charts: &[Chart]) -> String {
    let (mut body, mut width, mut height) = (String::new(), 0.0_f64, 0.0);
    for picture in charts.iter().map(Chart::draw) {
        body += &format!("<g transform=\"translate(0 {height})\">{}</g>\n", picture.svg());
        width = width.max(picture.width);
        height += picture.height;
    }
    format!("<svg xmlns=\"{NAMESPACE}\" width=\"{width}\" height=\"{height}\">\n{body}</svg>\n")
}

impl Picture {
    pub fn svg(&self) -> String {
        let Picture { width, height, .. } = self;
        let (right, bottom) = (units(*width), units(*height));
        let elements = self.shapes.iter().map(shape_element).chain(self.texts.iter().map(text_element));
        format!(
            "<svg width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {right} {bottom}\" xmlns=\"{NAMESPACE}\" \
             font-family=\"DejaVu Sans, sans-serif\" stroke-linejoin=\"round\">\n\
             <rect width=\"{right}\" height=\"{bottom}\" fill=\"#FFFFFF\"/>\n{}</svg>\n",
            elements.collect::<String>()
        )
    }
}

fn shape_element(shape: &Shape) -> String {
    match shape {
        Shape::Path(path, stroke) => format!("<polyline {} points=\"{}\"/>\n", outline(stroke), points(path)),
        Shape::Polygon(path, how) => format!("<polygon {} points=\"{}\"/>\n", paint(how), points(path)),
        Shape::Circle((x, y), radius, how) => {
            let [x, y, radius] = [*x, *y, *radius].map(units);
            format!("<circle cx=\"{x}\" cy=\"{y}\" r=\"{radius}\" {}/>\n", paint(how))
        }
    }
}

fn text_element(Text { text, at, style }: &Text) -> String {
    let [x, y, size] = [at.0, at.1, style.size].map(units);
    let anchor = match style.anchor {
        Anchor::Start => "start",
        Anchor::Middle => "middle",
        Anchor::End => "end",
    };
    let turn =
        if style.is_vertical { format!(" transform=\"rotate(270, {x}, {y})\"") } else { String::new() };
    let text = html_escape::encode_text(text);
    let fill = hex(style.colour);
    format!(
        "<text x=\"{x}\" y=\"{y}\" text-anchor=\"{anchor}\" font-size=\"{size}\" fill=\"{fill}\"{turn}>{text}</text>\n"
    )
}

fn paint(paint: &Paint) -> String {
    match paint {
        Paint::Fill(colour) => format!("fill=\"{}\"", hex(*colour)),
        Paint::Outline(stroke) => outline(stroke),
    }
}

fn outline(Stroke { colour, width, dashes }: &Stroke) -> String {
    let solid = format!("fill=\"none\" stroke=\"{}\" stroke-width=\"{}\"", hex(*colour), units(*width));
    let dashes: Vec<String> = dashes.iter().map(|length| units(*length).to_string()).collect();
    if dashes.is_empty() { solid } else { format!("{solid} stroke-dasharray=\"{}\"", dashes.join(" ")) }
}

fn points(path: &[Pixel]) -> String {
    path.iter().map(|&(x, y)| format!("{},{}", units(x), units(y))).collect::<Vec<_>>().join(" ")
}

fn units(pixels: f64) -> i64 {
    (pixels * UNITS).round() as i64
}

pub fn hex([red, green, blue]: Colour) -> String {
    format!("#{red:02X}{green:02X}{blue:02X}")
}
