package loopdisk

import "errors"

// ErrNothingTaken is returned by Disk.PowerOn if unsynced data survived the cut, for example
// because the file system was so full that it had written everything at once. The disk can be used,
// but the cut proves nothing.
var ErrNothingTaken = errors.New("the power cut removed no unsynced data")
