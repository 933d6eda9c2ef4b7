// Makes every file system behave like a shared mount: locks succeed but exclude nobody.
// With SHAREDMOUNT_MODE (octal), new directories get that mode, and chmod is refused.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int flock(int file, int operation) {
    (void)file;
    (void)operation;
    return 0;
}

int fcntl(int file, int command, ...) {
    va_list arguments;
    va_start(arguments, command);
    long argument = va_arg(arguments, long);
    va_end(arguments);
    return command == F_SETLK ? 0 : syscall(SYS_fcntl, file, command, argument);
}

int fcntl64(int file, int command, ...) __attribute__((alias("fcntl")));

int mkdir(const char *path, mode_t mode) {
    const char *fixed = getenv("SHAREDMOUNT_MODE");
    int result = syscall(SYS_mkdirat, AT_FDCWD, path, mode);
    if (result == 0 && fixed)
        syscall(SYS_fchmodat, AT_FDCWD, path, strtol(fixed, NULL, 8));
    return result;
}

int chmod(const char *path, mode_t mode) {
    if (!getenv("SHAREDMOUNT_MODE"))
        return syscall(SYS_fchmodat, AT_FDCWD, path, mode);
    errno = EPERM;
    return -1;
}
