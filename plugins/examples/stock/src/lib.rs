//! A stock with reservations. The first line of a value is the number of units on hand, including reserved ones. Each
//! further line is a reservation: `ID UNITS DEADLINE`, with the deadline in Unix milliseconds.
use kvnode::{Call, Record};
use std::str::{self, FromStr};

kvnode::plugin!(command: command, query: query);

// These limits keep the largest stock within the default fuel, and let a larger value be refused before it is read.
const MAX_RESERVATIONS: usize = 256;
const MAX_ID_BYTES: usize = 64;
const MAX_ARG_BYTES: usize = 128;
const MAX_VALUE_BYTES: usize = 32 << 10;

const USAGE: &str = "the argument must be add UNITS, reserve ID UNITS HOLD_MS, confirm ID or release ID";
const NOT_A_STOCK: &str = "the value is not a stock: use another key";

type Refusal = &'static str;

fn command(c: Call) -> Result<String, Refusal> {
    let (record, mut stock) = read(c)?;
    let words: Vec<_> = text(c.arg, MAX_ARG_BYTES).ok_or(USAGE)?.split(' ').collect();
    match words[..] {
        ["add", units] => stock.add(positive(units)?)?,
        ["reserve", id, units, hold_ms] => {
            stock.reserve(id, positive(units)?, c.now.saturating_add(positive(hold_ms)?.into()))?
        }
        ["confirm", id] => stock.on_hand -= stock.remove(id)?.units,
        ["release", id] => _ = stock.remove(id)?,
        _ => return Err(USAGE),
    }
    record.set(stock.encode());
    Ok(stock.summary())
}

fn query(c: Call) -> Result<String, Refusal> {
    if !c.arg.is_empty() {
        return Err("the query takes no argument");
    }
    Ok(read(c)?.1.summary())
}

/// Returns the call's only key, and its stock without the reservations that have lapsed. An absent key has no units.
fn read<'a>(c: Call<'a>) -> Result<(&'a Record<'a>, Stock<'a>), Refusal> {
    let record = match c.records {
        [record] => record,
        _ => return Err("a stock takes exactly one key"),
    };
    let mut stock = Stock::parse(record.value().unwrap_or(b"0")).ok_or(NOT_A_STOCK)?;
    stock.reservations.retain(|r| r.deadline > c.now);
    Ok((record, stock))
}

fn text(bytes: &[u8], max_bytes: usize) -> Option<&str> {
    if bytes.len() > max_bytes {
        return None;
    }
    str::from_utf8(bytes).ok()
}

fn positive(word: &str) -> Result<u32, Refusal> {
    word.parse().ok().filter(|&n| n > 0).ok_or("UNITS and HOLD_MS must be from 1 to 4294967295")
}

fn next_number<'a, T: FromStr>(words: &mut impl Iterator<Item = &'a str>) -> Option<T> {
    words.next()?.parse().ok()
}

/// Invariant: reserved() <= on_hand.
struct Stock<'a> {
    on_hand: u32,
    reservations: Vec<Reservation<'a>>,
}

struct Reservation<'a> {
    id: &'a str,
    units: u32,
    deadline: u64,
}

impl<'a> Reservation<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let mut words = line.split(' ');
        let r = Reservation { id: words.next()?, units: next_number(&mut words)?, deadline: next_number(&mut words)? };
        words.next().is_none().then_some(r)
    }
}

impl<'a> Stock<'a> {
    fn parse(value: &'a [u8]) -> Option<Self> {
        let mut lines = text(value, MAX_VALUE_BYTES)?.lines();
        let on_hand = next_number(&mut lines)?;
        let reservations = lines.by_ref().take(MAX_RESERVATIONS).map(Reservation::parse).collect::<Option<_>>()?;
        let stock = Stock { on_hand, reservations };
        (lines.next().is_none() && stock.reserved() <= on_hand.into()).then_some(stock)
    }

    fn encode(&self) -> String {
        let lines = self.reservations.iter().map(|r| format!("\n{} {} {}", r.id, r.units, r.deadline));
        lines.fold(self.on_hand.to_string(), |value, line| value + &line)
    }

    fn summary(&self) -> String {
        format!(r#"{{"available":{},"reserved":{}}}"#, self.available(), self.reserved())
    }

    fn reserved(&self) -> u64 {
        self.reservations.iter().map(|r| u64::from(r.units)).sum()
    }

    fn available(&self) -> u64 {
        u64::from(self.on_hand) - self.reserved()
    }

    fn add(&mut self, units: u32) -> Result<(), Refusal> {
        self.on_hand = self.on_hand.checked_add(units).ok_or("a stock has at most 4294967295 units")?;
        Ok(())
    }

    fn reserve(&mut self, id: &'a str, units: u32, deadline: u64) -> Result<(), Refusal> {
        if id.is_empty() || id.len() > MAX_ID_BYTES || !id.bytes().all(|b| b.is_ascii_graphic()) {
            return Err("an ID must have 1 to 64 printable ASCII characters");
        }
        if self.reservations.iter().any(|r| r.id == id) {
            return Err("this ID already has a reservation: confirm or release it");
        }
        if u64::from(units) > self.available() {
            return Err("not enough units are available");
        }
        if self.reservations.len() == MAX_RESERVATIONS {
            return Err("256 reservations are open: try again later");
        }
        self.reservations.push(Reservation { id, units, deadline });
        Ok(())
    }

    fn remove(&mut self, id: &str) -> Result<Reservation<'a>, Refusal> {
        let index = self.reservations.iter().position(|r| r.id == id);
        Ok(self
            .reservations
            .remove(index.ok_or("no such reservation: it may have lapsed, been confirmed or released")?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_stock_can_be_read_and_accepts_reservations_once_others_lapse() {
        let args: Vec<_> = (0..MAX_RESERVATIONS).map(|i| format!("reserve {i:064} 10000000 1000")).collect();
        let (records, now) = ([Record::new("pears", Some("4294967295"))], 1_800_000_000_000);
        for arg in &args {
            assert!(command(Call::new(arg, &records).at(now)).is_ok());
        }
        let one_more = Call::new("reserve late 1 1000", &records);
        assert_eq!(command(one_more.at(now + 999)), Err("256 reservations are open: try again later"));
        assert_eq!(command(one_more.at(now + 1000)), Ok(r#"{"available":4294967294,"reserved":1}"#.into()));
    }
}
