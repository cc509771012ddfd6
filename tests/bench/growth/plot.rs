//! Values at several sizes, as a table and as SVG.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::verdict::number;

/// The size of one plot, and the box of its curves in it.
const WIDTH: usize = 440;
const HEIGHT: usize = 290;
const LEFT: f64 = 60.0;
const RIGHT: f64 = 400.0;
const TOP: f64 = 80.0;
const BOTTOM: f64 = 240.0;
const COLOURS: [&str; 4] = ["#b4530a", "#8a5fbf", "#0b5cad", "#14866d"];

#[derive(Debug, Serialize)]
pub(super) struct Plot {
    title: &'static str,
    /// What the sizes count.
    of: &'static str,
    sizes: &'static [u64],
    /// A value for each size.
    curves: BTreeMap<&'static str, Vec<f64>>,
}

impl Plot {
    pub(super) fn new(title: &'static str, of: &'static str, sizes: &'static [u64]) -> Self {
        Self { title, of, sizes, curves: BTreeMap::new() }
    }

    /// Adds a curve's value at the next size.
    pub(super) fn add(&mut self, curve: &'static str, value: f64) {
        self.curves.entry(curve).or_default().push(value);
    }

    pub(super) fn print(&self) {
        println!("\n{}\n  {:<32} {:9?}", self.title, self.of, self.sizes);
        for (name, values) in &self.curves {
            println!("  {name:<32} {values:9.2?}");
        }
    }

    fn svg(&self) -> String {
        let most = crate::largest(self.curves.values().flatten());
        let unit = 10_f64.powf(most.log10().floor());
        let top = (most / unit).ceil() * unit;
        let x = |at: usize| LEFT + (RIGHT - LEFT) * at as f64 / (self.sizes.len() - 1) as f64;
        let y = |value: f64| BOTTOM - (BOTTOM - TOP) * value / top;
        let middle = r#"text-anchor="middle""#;
        let mut svg = text(LEFT, 24.0, r#"font-weight="bold""#, self.title);
        svg += &text(f64::midpoint(LEFT, RIGHT), BOTTOM + 36.0, middle, self.of);
        for (at, size) in self.sizes.iter().enumerate() {
            svg += &text(x(at), BOTTOM + 18.0, middle, size);
        }
        for value in [0.0, top / 2.0, top] {
            svg += &line([(LEFT, y(value)), (RIGHT, y(value))], "#ddd");
            svg += &text(LEFT - 8.0, y(value) + 4.0, r#"text-anchor="end""#, number(value));
        }
        for (at, ((name, values), colour)) in self.curves.iter().zip(COLOURS).enumerate() {
            svg += &line(values.iter().enumerate().map(|(at, it)| (x(at), y(*it))), colour);
            let (column, row) = ((at % 2) as f64, (at / 2) as f64);
            svg += &text(
                LEFT + 170.0 * column,
                44.0 + 17.0 * row,
                &format!(r#"fill="{colour}""#),
                name,
            );
        }
        svg
    }
}

/// All plots, two in a row.
pub(super) fn draw(plots: &[Plot]) -> String {
    let (width, height) = (2 * WIDTH, plots.len().div_ceil(2) * HEIGHT);
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" font-family=\"sans-serif\" \
         font-size=\"12\">\n<rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n"
    );
    for (at, plot) in plots.iter().enumerate() {
        let (x, y) = (at % 2 * WIDTH, at / 2 * HEIGHT);
        svg += &format!("<g transform=\"translate({x} {y})\">\n{}</g>\n", plot.svg());
    }
    svg + "</svg>\n"
}

fn text(x: f64, y: f64, attributes: &str, text: impl std::fmt::Display) -> String {
    format!("<text x=\"{x:.0}\" y=\"{y:.0}\" {attributes}>{text}</text>\n")
}

fn line(points: impl IntoIterator<Item = (f64, f64)>, colour: &str) -> String {
    let points = points.into_iter().map(|(x, y)| format!("{x:.0},{y:.0}"));
    let points = Vec::from_iter(points).join(" ");
    format!(
        "<polyline points=\"{points}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"2\"/>\n"
    )
}
