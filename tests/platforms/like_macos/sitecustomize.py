"""With this folder in PYTHONPATH, Python lacks the names that only Linux has, and engram and its tests see the platform `darwin`.

Libraries still see Linux, as they would load parts of macOS otherwise. Each process notes itself in the file LIKE_MACOS_LOG.
"""

import importlib
import os
import sys
import types

LINUX_ONLY = {
    "fcntl": "F_GETPIPE_SZ F_SETPIPE_SZ F_ADD_SEALS",
    "os": "memfd_create sched_getaffinity sched_setaffinity posix_fallocate posix_fadvise fdatasync pidfd_open pipe2 eventfd "
    "getrandom splice copy_file_range getxattr setxattr listxattr unshare O_TMPFILE O_DIRECT O_PATH O_NOATIME",
    "resource": "RUSAGE_THREAD prlimit",
    "select": "epoll",
    "signal": "sigtimedwait sigwaitinfo pidfd_send_signal",
    "socket": "SO_PEERCRED SOCK_CLOEXEC SOCK_NONBLOCK TCP_CORK TCP_INFO TCP_KEEPIDLE TCP_QUICKACK TCP_USER_TIMEOUT",
    "time": "CLOCK_BOOTTIME pthread_getcpuclockid",
}

OUR_PACKAGES = {"engram", "engram_client", "engram_hooks", "tests", "benchmarks"}


class System(types.ModuleType):
    def __new__(cls, *arguments):  # importlib creates each module as `type(sys)(name)`
        return types.ModuleType(*arguments)

    @property
    def platform(self):
        reader = sys._getframe(1).f_globals.get("__name__", "")  # noqa: SLF001
        return "darwin" if reader.partition(".")[0] in OUR_PACKAGES else "linux"


for module, names in LINUX_ONLY.items():
    for name in names.split():
        vars(importlib.import_module(module)).pop(name, None)
os.process_cpu_count = os.cpu_count  # as where there is no sched_getaffinity
sys.__class__ = System
del vars(sys)["platform"]  # or specialized bytecode would read it there, and pass over the property
if "LIKE_MACOS_LOG" in os.environ:
    with open(os.environ["LIKE_MACOS_LOG"], "a") as log:  # noqa: PTH123
        log.write(f"{os.path.exists('/proc/self')} {sys.orig_argv!r}\n")  # noqa: PTH110
