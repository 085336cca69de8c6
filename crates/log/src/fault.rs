//! What can go wrong, in the words of the engine port.

use std::{fmt, io};

/// The kinds of `EngineError` that a log can end in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The disk is full.
    Full,
    /// The device failed.
    Io,
    /// The files are damaged.
    Corrupt,
    /// The files may not be opened or written.
    Unavailable,
    /// A mistake of the caller, or an unclassified system error.
    Unknown,
}

/// Why a call has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The class of the failure.
    pub kind: Kind,
    /// A description for people.
    pub message: String,
}

impl Fault {
    /// A fault that does not come from a system call.
    pub fn new(kind: Kind, message: impl Into<String>) -> Fault {
        Fault { kind, message: message.into() }
    }

    /// The files are damaged.
    pub fn corrupt(message: impl Into<String>) -> Fault {
        Fault::new(Kind::Corrupt, message)
    }
}

const EIO: i32 = 5;
const EMFILE: i32 = 24;

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Fault {
        let kind = match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Kind::Full,
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => Kind::Unavailable,
            io::ErrorKind::UnexpectedEof | io::ErrorKind::NotFound => Kind::Corrupt,
            _ if error.raw_os_error() == Some(EIO) => Kind::Io,
            _ if cfg!(unix) && error.raw_os_error() == Some(EMFILE) => Kind::Unavailable,
            _ => Kind::Unknown,
        };
        Fault::new(kind, error.to_string())
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Fault {}
