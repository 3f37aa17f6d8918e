//! How many files and connections the process may have open.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// More are of no use to anybody.
const OPEN_FILES_MAX: u64 = 1 << 20;

/// How many files and connections the process may have open at a time. Engine tables take up to a quarter of
/// them, Redis clients half, and HTTP clients an eighth.
pub fn open_files_max() -> usize {
    let most = getrlimit(Resource::Nofile).current.unwrap_or(OPEN_FILES_MAX);
    usize::try_from(most.min(OPEN_FILES_MAX)).unwrap_or(usize::MAX)
}

/// Lets the process have as many open as the system allows it. For programs, at their start: systems begin
/// with few, often 1,024, for the sake of old ones.
pub fn raise_open_files_max() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let most = maximum.unwrap_or(OPEN_FILES_MAX).min(OPEN_FILES_MAX);
    if current.is_some_and(|current| current < most) {
        // Without it the shares are small, and kept all the same.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(most), maximum });
    }
}
