//! Keeps the small blocks that a thread has freed last, and hands them out first.
//!
//! mimalloc reuses a block only after all other free blocks of its page, and returns a block to the thread that allocated it.
//! So most of a command's short-lived allocations would miss the CPU's cache. A thread keeps at most 512 KiB here.

use std::alloc::Layout;
use std::cell::Cell;
use std::ptr::{self, NonNull};

/// The alignment of cached blocks, and the size of the smallest.
const WORD: usize = 8;
/// Larger blocks are not cached.
const BLOCK_BYTES_MAX: usize = 4 << 10;
/// How much a thread keeps in each size class.
const CLASS_BYTES_MAX: usize = 16 << 10;
const CLASSES: usize = 32;

// SAFETY: this is the signature in `mimalloc.h`.
unsafe extern "C" {
    fn mi_free(block: *mut std::ffi::c_void);
}

thread_local! {
    static CACHE: Cache = const { Cache([const { Stack::new() }; CLASSES]) };
}

/// A size class. As in mimalloc, there is one for each word up to 64 bytes, and then four for each power of two.
#[derive(Clone, Copy)]
pub(super) struct Class {
    index: usize,
    bytes: usize,
}

impl Class {
    /// Returns the class of `layout`, if such blocks are cached.
    #[inline]
    pub(super) fn of(layout: Layout) -> Option<Self> {
        let last = layout.size().wrapping_sub(1);
        if last >= BLOCK_BYTES_MAX || layout.align() > WORD {
            return None;
        }
        let step = (last | 32).ilog2() as usize - 2;
        Some(Self { index: (step - 3) * 4 + (last >> step), bytes: ((last >> step) + 1) << step })
    }

    /// Returns the layout with which all blocks of the class are allocated.
    #[inline]
    pub(super) fn layout(self) -> Layout {
        // SAFETY: `WORD` is a power of two, and the size is small.
        unsafe { Layout::from_size_align_unchecked(self.bytes, WORD) }
    }

    /// Takes the last block that this thread has kept.
    #[inline]
    pub(super) fn take(self) -> Option<NonNull<u8>> {
        CACHE.try_with(|cache| cache.0.get(self.index)?.pop()).ok()?
    }

    /// Keeps `block`, and returns whether there was space for it.
    ///
    /// # Safety
    /// `block` must come from mimalloc with this class's [layout](Self::layout), and must not be in use.
    #[inline]
    pub(super) unsafe fn keep(self, block: *mut u8) -> bool {
        let push = |cache: &Cache| {
            let has_space =
                |stack: &&Stack| stack.len.get() * self.bytes + self.bytes <= CLASS_BYTES_MAX;
            let Some(stack) = cache.0.get(self.index).filter(has_space) else { return false };
            // SAFETY: the block is unused, and has the size and the alignment of a pointer at least.
            unsafe { block.cast::<*mut u8>().write(stack.top.replace(block)) };
            stack.len.set(stack.len.get() + 1);
            true
        };
        CACHE.try_with(push).unwrap_or(false)
    }
}

/// The free blocks of one class. Each starts with a pointer to the next.
struct Stack {
    top: Cell<*mut u8>,
    len: Cell<usize>,
}

impl Stack {
    const fn new() -> Self {
        Self { top: Cell::new(ptr::null_mut()), len: Cell::new(0) }
    }

    #[inline]
    fn pop(&self) -> Option<NonNull<u8>> {
        let block = NonNull::new(self.top.get())?;
        // SAFETY: `Class::keep` has written the pointer, and nothing else has had access to the block since.
        self.top.set(unsafe { block.cast::<*mut u8>().read() });
        self.len.set(self.len.get() - 1);
        Some(block)
    }
}

struct Cache([Stack; CLASSES]);

impl Drop for Cache {
    fn drop(&mut self) {
        for stack in &self.0 {
            while let Some(block) = stack.pop() {
                // SAFETY: the block comes from mimalloc, and is unused.
                unsafe { mi_free(block.as_ptr().cast()) };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn class(bytes: usize) -> Option<Class> {
        Class::of(Layout::from_size_align(bytes, 1).unwrap())
    }

    #[test]
    fn each_class_has_one_size_that_wastes_at_most_a_fifth() {
        let mut sizes = [0; CLASSES];
        for bytes in 1..=BLOCK_BYTES_MAX {
            let Class { index, bytes: size } = class(bytes).unwrap();
            assert!(bytes <= size && size - bytes < WORD.max(size / 5 + 1), "{bytes}");
            assert!([0, size].contains(&std::mem::replace(&mut sizes[index], size)));
        }
        assert!(class(BLOCK_BYTES_MAX + 1).is_none() && Class::of(Layout::new::<u128>()).is_none());
    }

    #[test]
    fn a_thread_reuses_its_last_block_and_keeps_only_a_few() {
        let blocks = [(); 9].map(|()| Vec::<u8>::with_capacity(4_000));
        let fourth = blocks[3].as_ptr();
        drop(blocks);
        let next = Vec::<u8>::with_capacity(4_096);
        assert_eq!(next.as_ptr(), fourth);
    }
}
