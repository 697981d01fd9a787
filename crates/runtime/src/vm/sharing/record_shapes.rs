//! Templates for the small records that messages repeat.
//!
//! A gossip or lookup message is mostly a list of records with the same few names. Inserting those names into each new table takes
//! longer than the rest of the decoding. So a shared state keeps one table for each familiar shape, and a record becomes a copy of
//! it with new values. The template gets its keys in the same way as the general decoder's table would, so `pairs` visits them in
//! the same order, and programs can't tell the difference.

use std::cell::Cell;

use super::string_cache::new_places;
use crate::vm::raw::layout::{Slot, Thread};
use crate::vm::raw::stack::Stack;

pub(crate) const MAX_FIELDS: usize = 4;

/// Each shape has one possible place, and evicts whatever is there.
const PLACES: usize = 128;

/// A name of up to seven bytes, with its length in the highest byte. The default means that there's no field.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct FieldName(u64);

impl FieldName {
    /// Packs the first `length` bytes. Returns `None` if there are too many, or if `text` is shorter.
    #[inline]
    pub fn at_start_of(text: &[u8], length: usize) -> Option<FieldName> {
        let name = text.get(..length).filter(|_| (1..8).contains(&length))?;
        let bytes = match text.first_chunk() {
            Some(word) => u64::from_le_bytes(*word) & ((1 << (8 * length)) - 1),
            None => name.iter().rev().fold(0, |bytes, byte| bytes << 8 | u64::from(*byte)),
        };
        Some(FieldName(bytes | (length as u64) << 56))
    }

    fn push(self, stack: Stack) {
        let [bytes @ .., length] = self.0.to_le_bytes();
        stack.push_bytes(&bytes[..usize::from(length)]);
    }
}

/// The names of a record's fields, in the order in which they arrive.
pub(crate) type Shape = [FieldName; MAX_FIELDS];

/// For each entry of a template's hash part, the field whose value goes there. If a name occurs twice, that's the later field.
type Layout = [Option<u8>; MAX_FIELDS];

#[derive(Debug)]
pub(crate) struct RecordShapes {
    templates: *mut Slot,
    /// The last shape seen at each place. It only gets a template when it's seen again, because tables whose keys are data would
    /// otherwise be built twice.
    known: [Cell<(Shape, Option<Layout>)>; PLACES],
}

impl RecordShapes {
    pub fn new(stack: Stack) -> RecordShapes {
        RecordShapes {
            templates: new_places(stack, PLACES as u32),
            known: std::array::from_fn(|_| Cell::default()),
        }
    }

    /// Pushes a record with the values that `push_value` pushes for each field's index. Returns false, and pushes nothing, if the
    /// shape is new.
    ///
    /// # Safety
    /// The shape has a field. The stack belongs to the state that keeps the templates, and has room for [`MAX_FIELDS`] values and
    /// four more. `push_value` pushes exactly one value.
    #[inline]
    pub unsafe fn push(&self, stack: Stack, shape: &Shape, push_value: impl Fn(usize)) -> bool {
        let hash = shape.iter().fold(0_u64, |hash, name| hash.rotate_left(13) ^ name.0);
        let place = (hash.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - PLACES.ilog2())) as usize;
        let fields = shape.iter().take_while(|name| name.0 != 0).count();
        let layout = match self.known[place].get() {
            (known, Some(layout)) if known == *shape => layout,
            (known, None) if known == *shape => self.make_template(stack, place, shape, fields),
            _ => {
                self.known[place].set((*shape, None));
                return false;
            }
        };
        // SAFETY: the template is alive, and stays on the stack while finalizers might replace it. The values lie above it, and
        // the copy above them. The collector hasn't seen the copy, so it needs no write barrier.
        unsafe {
            stack.push_slot(self.templates.add(place).read());
            (0..fields).for_each(push_value);
            stack.push_value(-1 - fields as i32);
            stack.copy_keys();
            let thread = stack.raw().cast::<Thread>();
            let (copy, template) = ((*thread).top.sub(1).read(), (*thread).top.sub(fields + 3));
            let entries = (*copy.table().expect("the copy is a table")).nodes();
            let first = entries.as_ptr().cast_mut();
            for (entry, field) in layout.into_iter().enumerate().take(entries.len()) {
                if let Some(field) = field {
                    (*first.add(entry)).value = template.add(1 + usize::from(field)).read();
                }
            }
            template.write(copy);
            (*thread).top = template.add(1);
        }
        true
    }

    #[cold]
    fn make_template(&self, stack: Stack, place: usize, shape: &Shape, fields: usize) -> Layout {
        stack.new_table(0, fields as i32);
        for (field, name) in shape[..fields].iter().enumerate() {
            name.push(stack);
            stack.push_number(field as f64);
            stack.raw_set(-3);
        }
        let template = stack.slot(-1).expect("the table is on top");
        // SAFETY: the stack keeps the table alive.
        let entries = unsafe { (*template.table().expect("it is a table")).nodes() };
        assert!(entries.len() <= MAX_FIELDS, "the table was created with room for all its keys");
        let layout = std::array::from_fn(|entry| Some(entries.get(entry)?.value.number()? as u8));
        // SAFETY: there is a place for each index of `known`, and `new_places` explains why it needs no write barrier.
        unsafe { self.templates.add(place).write(template) };
        stack.pop(1);
        self.known[place].set((*shape, Some(layout)));
        layout
    }
}
