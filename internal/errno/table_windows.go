package errno

import (
	"syscall"

	"golang.org/x/sys/windows"
)

// native lists, for each Unix name, the codes that Windows returns in its place. A socket can fail
// with a Winsock code (WSA) or, from an overlapped call, with a system code for the same event.
//
// Invariant: no code is listed twice.
var native = map[syscall.Errno][]syscall.Errno{
	syscall.ENOSPC: {windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_RESOURCES_EXHAUSTED},
	syscall.EDQUOT: {windows.ERROR_DISK_QUOTA_EXCEEDED},
	// The log takes EIO for damage, so codes for a disk that is only absent or busy don't belong
	// here.
	syscall.EIO: {
		windows.ERROR_CRC, windows.ERROR_SECTOR_NOT_FOUND, windows.ERROR_READ_FAULT, windows.ERROR_WRITE_FAULT,
		windows.ERROR_IO_DEVICE, windows.ERROR_DATA_CHECKSUM_ERROR, windows.ERROR_FILE_CORRUPT, windows.ERROR_DISK_CORRUPT,
	},
	syscall.EBUSY:   {windows.ERROR_SHARING_VIOLATION, windows.ERROR_USER_MAPPED_FILE},
	syscall.EROFS:   {windows.ERROR_WRITE_PROTECT},
	syscall.EXDEV:   {windows.ERROR_NOT_SAME_DEVICE},
	syscall.ENOTDIR: {windows.ERROR_DIRECTORY},

	syscall.EMFILE:  {windows.ERROR_TOO_MANY_OPEN_FILES, windows.WSAEMFILE},
	syscall.ENOBUFS: {windows.WSAENOBUFS},
	syscall.ENOMEM:  {windows.ERROR_NOT_ENOUGH_MEMORY, windows.ERROR_OUTOFMEMORY, windows.ERROR_NO_SYSTEM_RESOURCES},

	// Listening fails with WSAEACCES on a port that is reserved, or that another program holds
	// exclusively.
	syscall.EACCES:        {windows.WSAEACCES},
	syscall.EADDRINUSE:    {windows.WSAEADDRINUSE},
	syscall.EADDRNOTAVAIL: {windows.WSAEADDRNOTAVAIL},
	syscall.ECONNREFUSED:  {windows.WSAECONNREFUSED, windows.ERROR_CONNECTION_REFUSED},
	syscall.ECONNRESET:    {windows.WSAECONNRESET, windows.WSAECONNABORTED, windows.ERROR_NETNAME_DELETED},
	// WSAENETRESET is the result of unanswered keep-alive probes.
	syscall.ETIMEDOUT: {windows.WSAETIMEDOUT, windows.WSAENETRESET, windows.ERROR_SEM_TIMEOUT},
}
