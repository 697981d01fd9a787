//! The targets of `scripts/suites/fuzz/check`: each takes bytes as a peer or a file could have them, and panics at a fault.
//! Add the input of a finding to the examples of its target. The tests try them, and some seeded mutations.

#![forbid(unsafe_code)]

mod history;
mod instance;
mod nbd;
mod recording;

use splay_lualib as _;

pub struct Target {
    pub name: &'static str,
    pub feed: fn(&[u8]),
    /// The inputs with which a search begins.
    pub examples: &'static [&'static [u8]],
}

pub const TARGETS: [Target; 7] = [
    Target {
        name: "messages",
        feed: |bytes| instance::feed("messages", bytes),
        examples: &[
            b"\x95\xa1m\x07\x82\xa1a\xc3\x01\x92\xc0\xff\xcb\x3f\xf8\0\0\0\0\0\0\xc4\x02ab",
            b"\x92\xa1m\xc7\x06\x01\x0a\0\0\x01\x4e\x20",
            // The key is a partial view.
            b"\x92\xa1m\x81\xc9\0\0\0\x02\x03\0\0\x01",
        ],
    },
    Target {
        name: "benc",
        feed: |bytes| instance::feed("benc", bytes),
        examples: &[
            b"d1:ali1ei-2.5etfe1:bdi7e0:ee",
            b"ld3:agei1e2:ip8:10.0.0.14:porti9eed3:agei2e2:ip8:10.0.0.24:porti9eee",
            b"ld1:ai1e1:b0:1:ai2eed1:ai3e1:b0:1:ai4eee",
        ],
    },
    Target {
        name: "json",
        feed: |bytes| instance::feed("json", bytes),
        examples: &[br#"{"a": [1, -2.5e3, true, null], "\u00e4\n": "\ud83d\ude00"}"#],
    },
    Target {
        name: "calls",
        feed: |bytes| instance::feed("calls", bytes),
        examples: &[
            b"d4:calll4:echoi1ee4:type4:call3:key1:k1:ni1ee",
            b"d4:calldi1e6:t.a[1]i3ete4:type4:call3:key1:le",
            b"d3:key1:k4:type4:pinge",
            b"d4:freet3:key1:ke",
            b"d5:replyli1ee1:ni1ee",
            b"d5:error1:x1:ni1ee",
            b"5\nli1ee",
        ],
    },
    Target {
        name: "history",
        feed: history::feed,
        examples: &[
            br#"[{"type":"invoke","f":"txn","value":[["append",1,5],["r",1,null]],"process":0},
                {"type":"ok","f":"txn","value":[["append",1,5],["r",1,[5]]],"process":0},
                {"type":"invoke","f":"txn","value":[["r",1,null]],"process":0},
                {"type":"ok","f":"txn","value":[["r",1,[]]],"process":0}]"#,
            br#"#a.Op{:type :invoke, :f :cas, :value [1 [nil 2]], :process 0} ; a
                {:type :info, :process :nemesis, :value #{"a\"" \( #_1 -2.5}}
                {:type :invoke, :f :read, :value [1 nil], :process 1} {:type :ok, :value [1 2], :process 1}"#,
            b"({:process 0 :type :ok :value [[:w :x 1] [:r :y 1]]} {:process 1 :type :ok :value [[:w :y 1] [:r :x 2]]})",
        ],
    },
    Target { name: "nbd", feed: nbd::feed, examples: &[nbd::EXAMPLE] },
    Target {
        name: "recording",
        feed: recording::feed,
        examples: &[
            b"\x02{}\x05\x02\x01\x02\x01x\0\x0d\x01\x04\x01\x02\x03\x04\0\x05\x01\x04\x92\xa1m\x07",
            b"\0\0\x06\x01\x0dd4:calll1:fee",
            // The end of this frame overflows.
            b"\0\0\x06\x01\x1518446744073709551615\n",
        ],
    },
];

#[cfg(test)]
mod tests {
    use splay_model::seed::SplitMix64;

    use super::TARGETS;

    #[test]
    fn examples_and_their_mutations_break_no_decoder() {
        let mut random = SplitMix64::new(1);
        let mut below = |bound: usize| random.next_u64() as usize % bound;
        for target in &TARGETS {
            for example in target.examples {
                (0..=example.len()).for_each(|length| (target.feed)(&example[..length]));
                for _ in 0..100 {
                    let mut bytes = example.to_vec();
                    bytes[below(example.len())] = [below(256) as u8, example[below(example.len())]][below(2)];
                    (target.feed)(&bytes);
                }
            }
        }
    }

    /// The names repeat, collide and straddle the limits of a template. Many more shapes occur than a state remembers.
    #[test]
    fn generated_records_decode_alike_in_both_kinds_of_state() {
        const KEYS: [&str; 12] = [
            "1:a",
            "2:a\0",
            "2:id",
            "2:ip",
            "4:port",
            "3:age",
            "7:seventy",
            "8:seventy!",
            "0:",
            "1:1",
            "i1e",
            "6:visits",
        ];
        const VALUES: [&str; 10] =
            ["i0e", "i-7e", "i2.5e", "i4503599627370497e", "0:", "1:e", "8:10.0.0.1", "t", "le", "d1:ai1ee"];
        let mut random = SplitMix64::new(2);
        let mut below = |bound: usize| random.next_u64() as usize % bound;
        for _ in 0..1500 {
            let keys: Vec<&str> = (0..below(6)).map(|_| KEYS[below(KEYS.len())]).collect();
            let mut record = || {
                keys.iter().fold("d".to_owned(), |text, key| text + key + VALUES[below(VALUES.len())]) + "e"
            };
            let list = format!("l{}{}{}e", record(), record(), record());
            super::instance::feed("benc", list.as_bytes());
        }
    }
}
