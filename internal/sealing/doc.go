// Package sealing has the two steps of codec.SealFrame that depend on compression: [CompressBody]
// and [Finish]. Package pipeline runs them separately, so that it can compress a frame before the
// frame has a log ID. In codec, they would be part of the released API.
//
// frame.go has those steps, and compress.go the algorithms. zstd.go reuses encoders and decoders,
// with the help of pool.go and semaphore.go.
package sealing
