"""Implement the file functions of `os` and `fcntl` on a checked program's virtual disk.

`pathlib`, `shutil`, `glob` and the like are built on these functions. Each has the signature of the
real function, and fails as on Linux. Permissions are stored, but not enforced.

`own_disk()` returns the running program's file system, which is in memory. Its methods are:

* `locate(path)` returns a `Place`: the folder, the last name, and the inode or None.
* `find(path)` and `folder(path)` return the inode of a path or a descriptor, or raise OSError.
* `opened(fd)` returns the open file, with its inode, flags and position, or raises OSError.
* `touch(inode)` sets the time of the last change, and `store` also replaces the content.

`fail` raises an OSError, which the program may handle. `refuse` and `refuse_real` end the check.
`precision.assume` adds an assumption to the verdict, where a real disk may behave differently.

A function that changes an inode's content or mode must do two things:

* Set `inode.modified`. Otherwise the checker's states treat the file as an unchanged real file.
* Make the change inside `lasting`, as `store` and `create` do, so that the search can try a crash
  before and after it.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Iterable
from stat import S_IFDIR, S_IFLNK, S_IFMT, S_IFREG, S_IMODE, S_ISDIR, S_ISLNK, S_ISREG
from typing import Any

from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.guards.outside import is_real
from roamcheck.nodes.handlers import MAY_BRANCH
from roamcheck.nodes.support.redirection import unredirected
from roamcheck.programs.runtime.fidelity import FOLDER_ORDERS, is_faithful
from roamcheck.programs.runtime.lasting import lasting
from roamcheck.programs.runtime.races import Kind, note_file, note_file_lock
from roamcheck.programs.runtime.refusals import refuse
from roamcheck.programs.runtime.time.stand_ins import revealed
from roamcheck.programs.runtime.time.timeline import SECOND

from .status import Entries, Entry, Status
from .tree import (
    REAL,
    Detail,
    Folder,
    Inode,
    OpenFile,
    Place,
    fail,
    own_disk,
    refuse_real,
    running_disk,
)

try:
    import fcntl
except ImportError:  # on Windows, where programs have no disk
    fcntl = None  # type: ignore[assignment]

UMASK = 0o022
ACCESS_MODE = os.O_WRONLY | os.O_RDWR
UNNAMED = getattr(os, "O_TMPFILE", -1)
CHANGING_FOLDERS = ("/proc/", "/sys/")
ONE_FILE_SYSTEM = "all files of {} are on one file system (no rename or link fails with EXDEV)"
SORTED = "a folder of {} lists its names in sorted order, or in the reverse"
HELD = "it would wait for a lock that this program holds; add fcntl.LOCK_NB, and retry"
CALLS: list[tuple[Any, Any]] = []  # each real function, with its replacement


def replaces[F: Callable[..., Any]](
    *names: str, module: Any = os, by_descriptor: bool = False
) -> Callable[[F], F]:
    """Return a decorator that registers a function in `CALLS` as the replacement for these names.

    Names that `module` lacks on this platform are skipped. Nothing is redirected until a step
    begins. With `by_descriptor`, a call on a real descriptor, such as a terminal's, goes to the
    real function.
    """

    def register(function: F) -> F:
        for original in filter(None, (getattr(module, name, None) for name in names)):
            # `original` itself will be redirected, so real calls need an unchanged copy of it.
            replacement = (
                unless_real(unredirected(original), function) if by_descriptor else function
            )
            CALLS.append((original, replacement))
        return function

    return register


def unless_real(original: Any, function: Any) -> Any:
    """Wrap `function`, so that the operating system's own descriptors still go to `original`.

    Virtual descriptors are larger than all real descriptors. As in `fcntl`, a file object may be
    passed in place of its descriptor.
    """

    def call(fd: Any, *arguments: Any, **options: Any) -> Any:
        number = fd if isinstance(fd, int) else fd.fileno()
        return (original if is_real(number) else function)(number, *arguments, **options)

    return call


def like(path: Any, text: str) -> Any:
    """Return `text` as bytes if `path` is bytes, since `os.listdir(b".")` must return bytes."""
    is_bytes = not isinstance(path, int) and isinstance(os.fspath(path), bytes)
    return os.fsencode(text) if is_bytes else text


# ---- reading folders -----------------------------------------------------------------------------


@replaces("stat")
def stat(path: Any, *, dir_fd: int | None = None, follow_symlinks: bool = True) -> Status:
    return Status(own_disk().find(path, dir_fd, follow_symlinks))


@replaces("lstat")
def lstat(path: Any, *, dir_fd: int | None = None) -> Status:
    return stat(path, dir_fd=dir_fd, follow_symlinks=False)


replaces("fstat", by_descriptor=True)(stat)


@replaces("access")
def access(path: Any, mode: int, *, effective_ids: bool = False, **options: Any) -> bool:
    """Return whether the file exists and, for `X_OK`, is executable. Ignore other permissions."""
    try:
        return bool(stat(path, **options).st_mode & 0o111 or not mode & os.X_OK)
    except OSError:
        return False


@replaces("listdir")
def listdir(path: Any = None) -> list[Any]:
    """Return a folder's names. One life of a program gets them sorted, or always reversed."""
    disk = own_disk()
    path = "." if path is None else path
    names = disk.folder(path).names()
    if len(names) > 1:
        disk.clock.precision.assume(disk.clock.name, SORTED)
        effects: Any = CURRENT.value
        loop = effects.node._loop
        may_choose = loop.reverses_folders is None and effects.event in MAY_BRANCH
        if may_choose and is_faithful(FOLDER_ORDERS):
            loop.reverses_folders = effects.departs("sorted folders", "folders in reverse order")
        names = names[::-1] if loop.reverses_folders else names
    return [like(path, name) for name in names]


@replaces("scandir")
def scandir(path: Any = None) -> Entries:
    """Return all of a folder's entries. If `path` is a descriptor, their paths are relative."""
    path = "." if path is None else path
    folder = own_disk().folder(path)
    dir_fd, prefix = (path, "") if isinstance(path, int) else (None, path)
    inodes = ((name, folder.get(os.fsdecode(name))) for name in listdir(path))
    return Entries([Entry(n, os.path.join(prefix, n), i, dir_fd) for n, i in inodes if i])


@replaces("readlink")
def readlink(path: Any, *, dir_fd: int | None = None) -> Any:
    """Return a symbolic link's target, which is stored as its content."""
    inode = own_disk().find(path, dir_fd, follow=False)
    return (
        like(path, os.fsdecode(inode.read())) if S_ISLNK(inode.mode) else fail(errno.EINVAL, path)
    )


@replaces("getcwd")
def getcwd() -> str:
    """Return the program's working folder, which is the real one if it has no disk yet."""
    disk = running_disk()
    return str(REAL.getcwd()) if disk is None else disk.working.path()


replaces("getcwdb")(lambda: os.fsencode(getcwd()))


@replaces("chdir", "fchdir")
def chdir(path: Any) -> None:
    """Change the working folder of this program only, and not that of the checker's process."""
    disk = own_disk()
    disk.working = disk.folder(path)


# ---- changing folders ----------------------------------------------------------------------------


def create(path: Any, dir_fd: int | None, inode: Inode) -> None:
    """Put a new inode at `path`. Fail if the path exists, even as a dangling symbolic link."""
    disk = own_disk()
    disk.create(disk.locate(path, dir_fd, follow=False), inode, path)


def drop(place: Place, inode: Inode) -> None:
    """Remove one name of an inode. Its other hard links and open descriptors keep its data."""
    with lasting("disk write"):
        place.folder.remove(place.name)
        inode.links -= 1
        own_disk().touch(place.folder)


@replaces("mkdir")
def mkdir(path: Any, mode: int = 0o777, *, dir_fd: int | None = None) -> None:
    create(path, dir_fd, Folder(S_IFDIR | mode & ~UMASK))


@replaces("symlink")
def symlink(src: Any, dst: Any, target_is_directory: bool = False, *, dir_fd: Any = None) -> None:
    """Create a symbolic link `dst` that points to `src`, which need not exist."""
    inode = Inode(S_IFLNK | 0o777)
    inode.data = os.fsencode(src) or fail(errno.ENOENT, src, dst)
    create(dst, dir_fd, inode)


@replaces("link")
def link(
    src: Any,
    dst: Any,
    *,
    src_dir_fd: int | None = None,
    dst_dir_fd: int | None = None,
    follow_symlinks: bool = False,
) -> None:
    """Make `dst` a second name of the same inode. Linux allows no such hard link to a folder."""
    disk = own_disk()
    inode = disk.find(src, src_dir_fd, follow_symlinks)
    place = disk.locate(dst, dst_dir_fd, follow=False)
    if isinstance(inode, Folder) and place.inode is None:
        fail(errno.EPERM, src, dst)
    # Two real folders may be on different file systems, where this would fail.
    if disk.locate(src, src_dir_fd, follow=follow_symlinks).folder is not place.folder:
        disk.clock.precision.assume(disk.clock.name, ONE_FILE_SYSTEM)
    with lasting("disk write"):
        disk.create(place, inode, dst).links += 1


@replaces("remove", "unlink")
def unlink(path: Any, *, dir_fd: int | None = None) -> None:
    """Remove a file or a symbolic link, but not the link's target. Fail for a folder."""
    place = own_disk().locate(path, dir_fd, follow=False)
    if place.inode is None or isinstance(place.inode, Folder):
        fail(errno.EISDIR if place.inode else errno.ENOENT, path)
    drop(place, place.inode)


@replaces("rmdir")
def rmdir(path: Any, *, dir_fd: int | None = None) -> None:
    """Remove an empty folder. Linux rejects a path that ends in ".", and a link to a folder."""
    place = own_disk().locate(path, dir_fd, follow=False)
    if not isinstance(place.inode, Folder):
        fail(errno.ENOTDIR if place.inode else errno.ENOENT, path)
    if place.name == "." or place.inode.names():
        fail(errno.EINVAL if place.name == "." else errno.ENOTEMPTY, path)
    drop(place, place.inode)


@replaces("rename", "replace")
def rename(src: Any, dst: Any, *, src_dir_fd: Any = None, dst_dir_fd: Any = None) -> None:
    """Move `src` to `dst` atomically: all checks come before the first change.

    A file may replace a file, and a folder may replace an empty folder. No folder can move into
    itself. If `src` and `dst` name the same inode, nothing changes.
    """
    disk = own_disk()
    source = disk.locate(src, src_dir_fd, follow=False)
    target = disk.locate(dst, dst_dir_fd, follow=False)
    moved = source.inode or fail(errno.ENOENT, src, dst)
    if moved is target.inode:
        return
    if source.folder is not target.folder:  # real folders may be on different file systems
        disk.clock.precision.assume(disk.clock.name, ONE_FILE_SYSTEM)
    if is_within(target.folder, moved):
        fail(errno.EINVAL, src, dst)
    if (replaced := target.inode) is not None:
        if is_within(source.folder, replaced):
            fail(errno.ENOTEMPTY, src, dst)
        if isinstance(moved, Folder) != isinstance(replaced, Folder):
            fail(errno.ENOTDIR if isinstance(moved, Folder) else errno.EISDIR, src, dst)
        if isinstance(replaced, Folder) and replaced.names():
            fail(errno.ENOTEMPTY, src, dst)
    with lasting("disk write"):
        if replaced is not None:
            replaced.links -= 1
        source.folder.remove(source.name)
        target.folder.put(target.name, moved)
        disk.touch(source.folder, target.folder)
    note_file(target.folder, target.name, Kind.STORE)


def is_within(folder: Folder, outer: Inode) -> bool:
    """Return whether `folder` is `outer` or lies below it. The root is its own parent."""
    return folder is outer or (folder.parent is not folder and is_within(folder.parent, outer))


# ---- attributes ----------------------------------------------------------------------------------


@replaces("chmod", "fchmod")
def chmod(path: Any, mode: int, *, dir_fd: Any = None, follow_symlinks: bool = True) -> None:
    """Change a file's permissions, but not the time of its last write.

    States include a file only if `modified` is set. So an unset `modified` gets the file's old
    time.
    """
    disk = own_disk()
    inode = disk.find(path, dir_fd, follow_symlinks)
    with lasting("disk write"):
        inode.mode = S_IFMT(inode.mode) | S_IMODE(mode)
        # A `Detail` is a number that states leave out unless the program reads such numbers.
        inode.modified = inode.modified or Detail(disk.clock, Status(inode).st_mtime_ns)


@replaces("chown", "fchown", "lchown")
def chown(path: Any, uid: int, gid: int, **options: Any) -> None:
    """Do nothing, except fail if the file is missing. Owners are not modelled."""
    stat(path, **options)


@replaces("utime")
def utime(path: Any, times: Any = None, *, ns: Any = None, **options: Any) -> None:
    """Set the time of the last write, by default to now. The time of access is not kept.

    A time from the program's clock may be an object that imitates a number. `revealed` returns the
    actual number.
    """
    disk = own_disk()
    inode = stat(path, **options)._inode
    with lasting("disk write"):
        disk.touch(inode)
        if times or ns:
            time = revealed(ns[1]) if ns else round(revealed(times[1]) * SECOND)
            inode.modified = Detail(disk.clock, time)  # states omit the number until it is read


@replaces("listxattr")
def listxattr(path: Any = None, *, follow_symlinks: bool = True) -> list[str]:
    """Report no extended attributes, so that `shutil.copy2` has none to copy."""
    return []


# ---- open files ----------------------------------------------------------------------------------


@replaces("open")
def open_descriptor(path: Any, flags: int, mode: int = 0o777, *, dir_fd: Any = None) -> int:
    """Find or create a file as `os.open` does, and return a new descriptor of the disk.

    With `O_TMPFILE`, the file is in no folder. Real devices, pipes and the files in /proc and /sys
    are refused: they could give other data when the step is run again.
    """
    disk = own_disk()
    is_exclusive = flags & os.O_CREAT and flags & os.O_EXCL
    place = disk.locate(path, dir_fd, follow=not (is_exclusive or flags & os.O_NOFOLLOW))
    inode = place.inode
    if flags & UNNAMED == UNNAMED and isinstance(inode, Folder):
        inode = Inode(S_IFREG | mode & ~UMASK)
    elif flags & os.O_CREAT and (inode is None or is_exclusive):
        inode = disk.create(place, Inode(S_IFREG | mode & ~UMASK), path)
    elif inode is None:
        fail(errno.ENOENT, path)
    elif S_ISLNK(inode.mode):  # only O_NOFOLLOW leaves a link unresolved here
        fail(errno.ELOOP, path)
    elif isinstance(inode, Folder):
        if flags & (ACCESS_MODE | os.O_CREAT):
            fail(errno.EISDIR, path)
    elif flags & os.O_DIRECTORY:
        fail(errno.ENOTDIR, path)
    elif inode.real and (not S_ISREG(inode.mode) or inode.real.startswith(CHANGING_FOLDERS)):
        refuse_real(os.fsdecode(path))
    elif flags & os.O_TRUNC:
        disk.store(inode, b"")
    if not flags & os.O_WRONLY and not flags & os.O_TRUNC:
        note_file(place.folder, place.name, Kind.READ)
    if flags & ACCESS_MODE and S_ISREG(inode.mode):
        note_file(place.folder, place.name, Kind.CHANGE if flags & os.O_APPEND else Kind.STORE)
    # Keep only the flags that still matter. The rest would make equal states look different.
    return disk.add_descriptor(OpenFile(inode, flags & (ACCESS_MODE | os.O_APPEND)))


@replaces("close", by_descriptor=True)
def close(fd: int) -> None:
    disk = own_disk()
    disk.opened(fd)  # raises unless it is open
    del disk.descriptors[fd]


@replaces("dup", by_descriptor=True)
def dup(fd: int) -> int:
    """Return a second descriptor that shares the position, flags and lock of the first."""
    disk = own_disk()
    return disk.add_descriptor(disk.opened(fd))


@replaces("pread")
def pread(fd: int, length: int, offset: int) -> bytes:
    """Read at `offset`, without moving the position. Fails for a folder or a write-only file."""
    opened = own_disk().opened(fd)
    if opened.flags & os.O_WRONLY or S_ISDIR(opened.inode.mode):
        fail(errno.EBADF if opened.flags & os.O_WRONLY else errno.EISDIR)
    return opened.inode.read(offset, length)


@replaces("read")
def read(fd: int, length: int) -> bytes:
    """Read at the position, and advance it for this descriptor and its duplicates."""
    opened = own_disk().opened(fd)
    data = pread(fd, length, opened.position)
    opened.position += len(data)
    return data


@replaces("readinto", by_descriptor=True)
def readinto(fd: int, buffer: Any) -> int:
    target = memoryview(buffer).cast("B")
    data = read(fd, len(target))
    target[: len(data)] = data
    return len(data)


@replaces("pwrite")
def pwrite(fd: int, data: Any, offset: int) -> int:
    """Write at `offset`, without moving the position. A gap after the old end becomes zeros.

    With `O_APPEND`, the data goes to the end whatever the offset, as on Linux.
    """
    disk = own_disk()
    opened = disk.opened(fd)
    if not opened.flags & ACCESS_MODE:
        fail(errno.EBADF)
    if new := bytes(memoryview(data)):
        old = opened.inode.read()
        start = len(old) if opened.flags & os.O_APPEND else offset
        disk.store(opened.inode, old[:start].ljust(start, b"\0") + new + old[start + len(new) :])
    return len(new)


@replaces("write")
def write(fd: int, data: Any) -> int:
    """Write at the file's position, and advance it. A device such as /dev/null stays at 0."""
    opened = own_disk().opened(fd)
    if written := pwrite(fd, data, opened.position):
        end = opened.position + written
        is_at_end = opened.flags & os.O_APPEND or not S_ISREG(opened.inode.mode)
        opened.position = opened.inode.size() if is_at_end else end
    return written


@replaces("writev")
def writev(fd: int, buffers: Iterable[Any]) -> int:
    return write(fd, b"".join(buffers))


@replaces("lseek", by_descriptor=True)
def lseek(fd: int, position: int, whence: int) -> int:
    """Set and return the file's position, which may lie beyond the end of the file."""
    opened = own_disk().opened(fd)
    if whence != os.SEEK_SET:
        position += opened.position if whence == os.SEEK_CUR else opened.inode.size()
    opened.position = position if position >= 0 else fail(errno.EINVAL)
    return position


@replaces("truncate", "ftruncate")
def truncate(path: Any, length: int) -> None:
    """Cut a file to `length`, or pad it with zeros. A descriptor must be open for writing."""
    disk = own_disk()
    inode = disk.find(path)
    if length < 0 or (isinstance(path, int) and not disk.opened(path).flags & ACCESS_MODE):
        fail(errno.EINVAL)
    if isinstance(inode, Folder):
        fail(errno.EISDIR, path)
    disk.store(inode, inode.read(0, length).ljust(length, b"\0"))


@replaces("posix_fallocate")
def posix_fallocate(fd: int, offset: int, length: int) -> None:
    """Extend the file if needed. The disk never fills up, so there is no space to reserve."""
    truncate(fd, max(offset + length, stat(fd).st_size))


@replaces("fsync", "fdatasync", "set_inheritable", "posix_fadvise", by_descriptor=True)
@replaces("lockf", module=fcntl, by_descriptor=True)  # no other process can hold this lock
def require_open(fd: int, *_: object) -> None:
    """Replace calls like `fsync` by a check that `fd` is open. Each write is durable already."""
    own_disk().opened(fd)


@replaces("fcntl", module=fcntl, by_descriptor=True)
def control(fd: int, command: int, argument: Any = 0) -> Any:
    """Answer `F_GETFL` with the file's flags. Other commands of `fcntl` succeed without effect.

    Like the real function, return a buffer if one was passed, and otherwise 0.
    """
    flags = own_disk().opened(fd).flags
    return flags if command == fcntl.F_GETFL else argument if isinstance(argument, bytes) else 0


@replaces("copy_file_range")
def copy_file_range(
    src: int, dst: int, count: int, offset_src: int | None = None, offset_dst: int | None = None
) -> int:
    """Copy up to `count` bytes. Where an offset is None, use and advance that file's position."""
    data = read(src, count) if offset_src is None else pread(src, count, offset_src)
    return write(dst, data) if offset_dst is None else pwrite(dst, data, offset_dst)


@replaces("sendfile")
def sendfile(out_fd: int, in_fd: int, offset: int | None, count: int) -> int:
    """Copy between two files of the disk, which is how `shutil.copyfile` may work on Linux."""
    if is_real(out_fd):  # a socket: fail, so that asyncio falls back to reading and sending
        fail(errno.EINVAL)
    return copy_file_range(in_fd, out_fd, count, offset)


@replaces("flock", module=fcntl, by_descriptor=True)
def flock(fd: int, operation: int) -> None:
    """Release this open file's lock, and then take the lock that `operation` asks for, if any.

    Each program has its own disk, so a conflict means that the program has opened the file twice.
    Waiting would block the event loop that must release the other lock. So a conflict ends the
    check, unless `LOCK_NB` is set.
    """
    disk = own_disk()
    opened = disk.opened(fd)
    opened.lock = 0
    if lock := operation & (fcntl.LOCK_SH | fcntl.LOCK_EX):
        held = [each.lock for each in disk.descriptors.values() if each.inode is opened.inode]
        if any(held) and fcntl.LOCK_EX in (lock, *held):
            if not operation & fcntl.LOCK_NB:
                refuse("fcntl.flock", HELD)
            fail(errno.EAGAIN)
        opened.lock = lock
        note_file_lock()
