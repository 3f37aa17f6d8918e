//! Finds unclosed quotation marks in CSV.
//!
//! The `csv` crate never rejects its input: a quoted cell that isn't closed swallows the rows that follow.

/// Returns the byte offset of the first quotation mark that opens a cell and is never closed.
///
/// That is the case if the text ends first, or if the next quotation mark is on a later line and doesn't end a cell.
/// Other stray marks, as in `5" TV` or `"Kit" Marlow`, lose no rows and are accepted.
pub(super) fn unclosed(text: &[u8], delimiter: u8) -> Option<usize> {
    let ends_cell = |byte: u8| byte == delimiter || matches!(byte, b'\r' | b'\n');
    let mut bytes = text.iter().copied().enumerate().peekable();
    let mut starts_cell = true;
    while let Some((start, byte)) = bytes.next() {
        if starts_cell && byte == b'"' {
            let mut is_multiline = false;
            loop {
                match bytes.next() {
                    None => return Some(start),
                    Some((_, b'\r' | b'\n')) => is_multiline = true,
                    // Two marks in a row are an escaped one.
                    Some((_, b'"')) if bytes.next_if(|(_, next)| *next == b'"').is_none() => break,
                    Some(_) => {}
                }
            }
            while bytes.next_if(|(_, next)| *next == b' ').is_some() {}
            if is_multiline && bytes.peek().is_some_and(|(_, next)| !ends_cell(*next)) {
                return Some(start);
            }
        }
        starts_cell = ends_cell(byte);
    }
    None
}
