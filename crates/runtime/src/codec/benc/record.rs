//! Decodes the small records that messages repeat, such as `{ ip = "10.0.0.7", port = 20000, age = 3 }`, without building each
//! table key by key. This file recognizes such a record, and [`crate::vm::record_shapes`] supplies the table.

use super::reader::Cursor;
use crate::vm::record_shapes::{FieldName, MAX_FIELDS, Shape};
use crate::vm::{Ctx, Stack, push_text};

#[derive(Clone, Copy)]
enum Scalar<'a> {
    Text(&'a [u8]),
    Number(f64),
}

/// Pushes the dictionary whose `d` the cursor has just passed, if it's a record of a familiar shape. Otherwise, it returns false
/// and changes nothing, and the general decoder reports any mistake.
///
/// # Safety
/// The stack has room for [`MAX_FIELDS`] values and four more.
#[inline]
pub(super) unsafe fn push_familiar(stack: Stack, cursor: &mut Cursor) -> bool {
    let Some(instance) = Ctx::shared_instance_of(stack) else { return false };
    let (mut ahead, mut values) = (cursor.clone(), [Scalar::Number(0.0); MAX_FIELDS]);
    let Some(shape) = read(&mut ahead, &mut values) else { return false };
    let push_value = |field: usize| match values[field] {
        Scalar::Text(text) => push_text(stack, text),
        Scalar::Number(number) => stack.push_number(number),
    };
    // SAFETY: the stack has room, it belongs to the instance's state, and the closure pushes one value.
    let is_pushed = unsafe { instance.record_shapes().push(stack, &shape, push_value) };
    if is_pushed {
        *cursor = ahead;
    }
    is_pushed
}

/// Reads a few fields with short names, whose values are strings or numbers, and the `e` after them.
#[inline]
fn read<'a>(cursor: &mut Cursor<'a>, values: &mut [Scalar<'a>; MAX_FIELDS]) -> Option<Shape> {
    let mut shape = Shape::default();
    for (name, value) in shape.iter_mut().zip(values) {
        let [digit @ b'1'..=b'9', b':', ref rest @ ..] = *cursor.data.get(cursor.offset..)? else {
            return None;
        };
        let length = usize::from(digit - b'0');
        *name = FieldName::at_start_of(rest, length)?;
        cursor.offset += 2 + length;
        *value = match cursor.ahead() {
            b'0'..=b'9' => Scalar::Text(cursor.string().ok()?),
            b'i' => Scalar::Number(cursor.number().ok()?),
            _ => return None,
        };
        if cursor.ahead() == b'e' {
            cursor.offset += 1;
            return Some(shape);
        }
    }
    None
}
