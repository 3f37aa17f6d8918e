//! The arguments of the geo commands. Errors are reported in the same order as in Redis.

use kvs::{Order, ZSet};

use super::area::{Area, Shape};
use super::geohash::Point;
use crate::call::Call;
use crate::commands::util::args::integer;
use crate::commands::zset::zset;
use crate::wire::{CommandResult, ErrorReply, Request, float, is, shown};

/// Each unit with its length in meters.
const UNITS: [(&str, f64); 4] = [("M", 1.0), ("KM", 1_000.0), ("FT", 0.3048), ("MI", 1_609.34)];

fn parse_number(word: &[u8], error: &str) -> Result<f64, ErrorReply> {
    float::parse(word).ok_or_else(|| ErrorReply::new(error))
}

pub(super) fn parse_point(longitude: &[u8], latitude: &[u8]) -> Result<Point, ErrorReply> {
    let degrees = |word| parse_number(word, "ERR value is not a valid float");
    let (longitude, latitude) = (degrees(longitude)?, degrees(latitude)?);
    Point::new(longitude, latitude).ok_or_else(|| {
        ErrorReply::new(format!("ERR invalid longitude,latitude pair {longitude:.6},{latitude:.6}"))
    })
}

/// Returns the length of a unit in meters.
pub(super) fn parse_unit(word: &[u8]) -> Result<f64, ErrorReply> {
    let meters = UNITS.into_iter().find_map(|(name, meters)| is(word, name).then_some(meters));
    meters.ok_or_else(|| ErrorReply::new("ERR unsupported unit provided. please use M, KM, FT, MI"))
}

/// A search: `GEOSEARCH`, `GEORADIUS` or one of their variants.
pub(super) struct Query {
    pub(super) source: ZSet<Vec<u8>>,
    /// `None` if the source doesn't exist.
    pub(super) area: Option<Area>,
    pub(super) options: SearchOptions,
}

/// Which members of the area a search selects, and what it does with them.
#[derive(Default)]
pub(super) struct SearchOptions {
    pub(super) unit_meters: f64,
    /// The order by distance.
    pub(super) order: Option<Order>,
    pub(super) count: Option<usize>,
    /// Whether the search stops at the first `count` matches.
    pub(super) takes_any: bool,
    pub(super) with_distance: bool,
    pub(super) with_hash: bool,
    pub(super) with_position: bool,
    pub(super) destination: Option<Vec<u8>>,
    pub(super) stores_distance: bool,
}

impl SearchOptions {
    /// Returns the number of values that follow each member in the reply.
    pub(super) fn extra_values(&self) -> usize {
        [self.with_distance, self.with_hash, self.with_position].into_iter().map(usize::from).sum()
    }
}

impl Query {
    /// Parses a request, and looks up the member at its center, if any.
    pub(super) async fn parse(call: &Call, request: Request) -> Result<Self, ErrorReply> {
        let (name, destination, key, words) = match request.as_slice() {
            [name, destination, key, words @ ..] if is(name, "GEOSEARCHSTORE") => {
                (name, Some(destination.clone()), key, words)
            }
            [name, key, words @ ..] => (name, None, key, words),
            _ => return Err(ErrorReply::syntax()),
        };
        let source = zset(call, key.clone());
        let exists = !source.is_empty().await?;
        let options = SearchOptions { destination, ..SearchOptions::default() };
        let mut parser = Parser { name, source, exists, center: None, shape: None, options };
        let mut words = parser.positional(words).await?;
        while let [keyword, rest @ ..] = words {
            words = parser.option(keyword, rest).await?;
        }
        let query = parser.finish()?;
        // Permissions and locks follow the key specs, which find only the first of two `STORE` options.
        if let Some(destination) = &query.options.destination
            && !is_geosearch(name)
            && !call.server.commands.keys(&request).skip(1).any(|key| key == destination)
        {
            return Err(ErrorReply::syntax());
        }
        Ok(query)
    }
}

/// Returns whether the command takes its area as options. The `GEORADIUS` family takes it by position.
fn is_geosearch(name: &[u8]) -> bool {
    is(name, "GEOSEARCH") || is(name, "GEOSEARCHSTORE")
}

#[derive(Clone, Copy)]
enum Center {
    Position(Point),
    /// A member's position, unless the source doesn't exist.
    Member(Option<Point>),
}

type Words<'a> = &'a [Vec<u8>];

struct Parser<'a> {
    name: &'a [u8],
    source: ZSet<Vec<u8>>,
    exists: bool,
    center: Option<Center>,
    shape: Option<Shape>,
    options: SearchOptions,
}

impl<'a> Parser<'a> {
    /// Parses the arguments between the key and the options, and returns the rest.
    async fn positional(&mut self, words: Words<'a>) -> Result<Words<'a>, ErrorReply> {
        let has_position = is(self.name, "GEORADIUS") || is(self.name, "GEORADIUS_RO");
        match words {
            _ if is_geosearch(self.name) => Ok(words),
            [longitude, latitude, radius, unit, rest @ ..] if has_position => {
                self.center = Some(Center::Position(parse_point(longitude, latitude)?));
                self.set_circle(radius, unit)?;
                Ok(rest)
            }
            [member, radius, unit, rest @ ..] if !has_position => {
                if self.exists {
                    self.set_member(member).await?;
                    self.set_circle(radius, unit)?;
                }
                Ok(rest)
            }
            _ => Err(ErrorReply::syntax()),
        }
    }

    /// Parses one option, and returns the arguments after it.
    async fn option(&mut self, keyword: &[u8], words: Words<'a>) -> Result<Words<'a>, ErrorReply> {
        let may_store = is(self.name, "GEORADIUS") || is(self.name, "GEORADIUSBYMEMBER");
        let (options, keyword) = (&mut self.options, keyword.to_ascii_uppercase());
        match (keyword.as_slice(), words) {
            (b"WITHDIST", _) => options.with_distance = true,
            (b"WITHHASH", _) => options.with_hash = true,
            (b"WITHCOORD", _) => options.with_position = true,
            (b"ANY", _) => options.takes_any = true,
            (b"ASC", _) => options.order = Some(Order::Ascending),
            (b"DESC", _) => options.order = Some(Order::Descending),
            (b"STOREDIST", _) if is(self.name, "GEOSEARCHSTORE") => options.stores_distance = true,
            (b"STORE" | b"STOREDIST", [key, rest @ ..]) if may_store => {
                options.destination = Some(key.clone());
                options.stores_distance = is(&keyword, "STOREDIST");
                return Ok(rest);
            }
            (b"COUNT", [count, rest @ ..]) => {
                let count @ 1.. = integer(count)? else {
                    return Err(ErrorReply::new("ERR COUNT must be > 0"));
                };
                options.count = Some(usize::try_from(count).unwrap_or(usize::MAX));
                return Ok(rest);
            }
            _ if is_geosearch(self.name) => return self.area_option(&keyword, words).await,
            _ => return Err(ErrorReply::syntax()),
        }
        Ok(words)
    }

    /// Parses the center or the shape. Such an option may be repeated, but not combined with its alternative.
    async fn area_option(
        &mut self,
        keyword: &[u8],
        words: Words<'a>,
    ) -> Result<Words<'a>, ErrorReply> {
        match (keyword, words, self.center, self.shape) {
            (b"FROMMEMBER", [member, rest @ ..], None | Some(Center::Member(_)), _) => {
                self.set_member(member).await.map(|()| rest)
            }
            (b"FROMLONLAT", [x, y, rest @ ..], None | Some(Center::Position(_)), _) => {
                self.center = Some(Center::Position(parse_point(x, y)?));
                Ok(rest)
            }
            (b"BYRADIUS", [radius, unit, rest @ ..], _, None | Some(Shape::Circle { .. })) => {
                self.set_circle(radius, unit).map(|()| rest)
            }
            (b"BYBOX", [width, height, unit, rest @ ..], _, None | Some(Shape::Box { .. })) => {
                self.set_box(width, height, unit).map(|()| rest)
            }
            _ => Err(ErrorReply::syntax()),
        }
    }

    async fn set_member(&mut self, member: &[u8]) -> CommandResult {
        let score = self.source.score(member.to_vec()).await?;
        if self.exists && score.is_none() {
            return Err(ErrorReply::new("ERR could not decode requested zset member"));
        }
        self.center = Some(Center::Member(score.map(Point::of_score)));
        Ok(())
    }

    fn set_circle(&mut self, radius: &[u8], unit: &[u8]) -> CommandResult {
        let radius = parse_number(radius, "ERR need numeric radius")?;
        if radius < 0.0 {
            return Err(ErrorReply::new("ERR radius cannot be negative"));
        }
        self.options.unit_meters = parse_unit(unit)?;
        self.shape = Some(Shape::Circle { radius: radius * self.options.unit_meters });
        Ok(())
    }

    fn set_box(&mut self, width: &[u8], height: &[u8], unit: &[u8]) -> CommandResult {
        let width = parse_number(width, "ERR need numeric width")?;
        let height = parse_number(height, "ERR need numeric height")?;
        if width < 0.0 || height < 0.0 {
            return Err(ErrorReply::new("ERR height or width cannot be negative"));
        }
        self.options.unit_meters = parse_unit(unit)?;
        let half = self.options.unit_meters / 2.0;
        self.shape = Some(Shape::Box { half_width: width * half, half_height: height * half });
        Ok(())
    }

    /// Checks the combination of the options.
    fn finish(self) -> Result<Query, ErrorReply> {
        let Self { name, source, exists, center, shape, mut options } = self;
        if options.destination.is_some() && options.extra_values() > 0 {
            let store =
                if is_geosearch(name) { "GEOSEARCHSTORE" } else { "STORE option in GEORADIUS" };
            return Err(ErrorReply::new(format!(
                "ERR {store} is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
            )));
        }
        if is_geosearch(name) && (center.is_none() || shape.is_none()) {
            let missing = center.map_or("FROMMEMBER or FROMLONLAT", |_| "BYRADIUS and BYBOX");
            let text = format!("ERR exactly one of {missing} can be specified for {}", shown(name));
            return Err(ErrorReply::new(text));
        }
        match (options.count, options.takes_any) {
            (None, true) => {
                return Err(ErrorReply::new("ERR the ANY argument requires COUNT argument"));
            }
            (Some(_), false) => options.order = options.order.or(Some(Order::Ascending)),
            _ => {}
        }
        let area = match center.zip(shape) {
            Some((Center::Position(center) | Center::Member(Some(center)), shape)) if exists => {
                Some(Area { center, shape })
            }
            _ => None,
        };
        Ok(Query { source, area, options })
    }
}
