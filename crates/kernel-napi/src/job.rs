//! A job object, which stands in for a process group on Windows.
//!
//! This process enters the job itself, so that its children are members from their first instruction. A child that
//! is added after its start could have started others by then. No member can leave. Only this process has a handle
//! of the job, so Windows ends all members when it exits or is killed.

use napi_derive::napi;

/// Puts this process and all that it starts from now on into a job. Throws if that fails, as it does outside Windows.
#[napi(catch_unwind)]
pub fn enter_job() -> napi::Result<()> {
    system::enter().map_err(|error| napi::Error::from_reason(format!("no job object can be made: {error}")))
}

/// True if the job has a member other than this process.
#[napi(catch_unwind)]
pub fn job_has_others() -> bool {
    !system::others().is_empty()
}

/// Ends all members but this process with this exit code. Does not wait for them.
#[napi(catch_unwind)]
pub fn end_others_in_job(code: u32) {
    let mut ended = std::collections::HashSet::new();
    // A member may start another between the listing and its end.
    loop {
        let new: Vec<u32> = system::others().into_iter().filter(|&pid| ended.insert(pid)).collect();
        if new.is_empty() {
            return;
        }
        new.into_iter().for_each(|pid| system::end(pid, code));
    }
}

#[cfg(windows)]
mod system {
    use std::{
        io,
        os::windows::io::{AsRawHandle, HandleOrNull, OwnedHandle},
        ptr::{null, null_mut},
        sync::OnceLock,
    };

    use windows_sys::Win32::System::{
        JobObjects::{
            AssignProcessToJobObject, CreateJobObjectW, IsProcessInJob, JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE,
            JOBOBJECT_EXTENDED_LIMIT_INFORMATION, JobObjectBasicProcessIdList,
            JobObjectExtendedLimitInformation, QueryInformationJobObject, SetInformationJobObject,
        },
        Threading::{
            GetCurrentProcess, OpenProcess, PROCESS_QUERY_INFORMATION, PROCESS_TERMINATE, TerminateProcess,
        },
    };

    /// Never closed: that would end this process too.
    static JOB: OnceLock<OwnedHandle> = OnceLock::new();

    /// Of a larger job, the next listing shows the members that are left.
    const MOST_LISTED: usize = 4096;

    /// `JOBOBJECT_BASIC_PROCESS_ID_LIST`, with room for the list.
    #[repr(C)]
    struct Members {
        assigned: u32,
        listed: u32,
        pids: [usize; MOST_LISTED],
    }

    pub fn enter() -> io::Result<()> {
        if JOB.get().is_some() {
            return Ok(());
        }
        // SAFETY: both arguments are optional, and the result is null or a handle that nothing else owns.
        let job = unsafe { HandleOrNull::from_raw_handle(CreateJobObjectW(null(), null())) };
        let job = OwnedHandle::try_from(job).map_err(|_| io::Error::last_os_error())?;
        let mut limits = JOBOBJECT_EXTENDED_LIMIT_INFORMATION::default();
        limits.BasicLimitInformation.LimitFlags = JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE;
        let (handle, bytes) = (job.as_raw_handle(), size_of_val(&limits) as u32);
        // SAFETY: the handle is open, and `limits` is the structure of this class, with its size.
        let entered = unsafe {
            SetInformationJobObject(
                handle,
                JobObjectExtendedLimitInformation,
                (&raw const limits).cast(),
                bytes,
            ) != 0
                && AssignProcessToJobObject(handle, GetCurrentProcess()) != 0
        };
        if !entered {
            return Err(io::Error::last_os_error());
        }
        // If another thread was faster, this job must stay open all the same.
        std::mem::forget(JOB.set(job));
        Ok(())
    }

    pub fn others() -> Vec<u32> {
        let Some(job) = JOB.get() else { return Vec::new() };
        let mut members = Members { assigned: 0, listed: 0, pids: [0; MOST_LISTED] };
        // SAFETY: the handle is open, and `members` is the structure of this class, with its size. If the list is too
        // long, the call fails but lists as many as fit.
        unsafe {
            QueryInformationJobObject(
                job.as_raw_handle(),
                JobObjectBasicProcessIdList,
                (&raw mut members).cast(),
                size_of::<Members>() as u32,
                null_mut(),
            );
        }
        let pids = members.pids.iter().take(members.listed as usize).map(|&pid| pid as u32);
        pids.filter(|&pid| pid != std::process::id()).collect()
    }

    pub fn end(pid: u32, code: u32) {
        let access = PROCESS_TERMINATE | PROCESS_QUERY_INFORMATION;
        // SAFETY: numbers alone are passed, and the result is null or a handle that nothing else owns.
        let process = unsafe { HandleOrNull::from_raw_handle(OpenProcess(access, 0, pid)) };
        let (Some(job), Ok(process)) = (JOB.get(), OwnedHandle::try_from(process)) else { return };
        let mut is_member = 0;
        // SAFETY: both handles are open, and `is_member` is a whole BOOL.
        unsafe {
            // The member may have exited, and its pid may be a stranger's by now.
            IsProcessInJob(process.as_raw_handle(), job.as_raw_handle(), &mut is_member);
            if is_member != 0 {
                TerminateProcess(process.as_raw_handle(), code);
            }
        }
    }
}

#[cfg(not(windows))]
mod system {
    pub fn enter() -> std::io::Result<()> {
        Err(std::io::ErrorKind::Unsupported.into())
    }

    pub fn others() -> Vec<u32> {
        Vec::new()
    }

    pub fn end(_pid: u32, _code: u32) {}
}
