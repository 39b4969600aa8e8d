//! Functions whose body is in Python: single calls, runs on embedded clouds, and the binaries.

mod binaries;
mod calls;
mod overload;
mod runs;
