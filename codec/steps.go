package codec

import "github.com/millrace/millrace/internal/sealing"

// sealSteps has the two steps of [SealFrame], for package pipeline.
type sealSteps struct{}

func init() { sealing.Steps = sealSteps{} }

// Compress is [compressBody], but doesn't count toward the encoders in use. The caller bounds these
// calls itself, so that one which is preempted can't keep a SealFrame waiting.
func (sealSteps) Compress(buf []byte, c Compression) []byte { return compressBody(buf, c, compress) }

// Seal is SealFrame for a buffer that Compress has turned into packed.
func (sealSteps) Seal(buf, packed []byte, m FrameMeta, c Compression) (Frame, error) {
	return sealFrame(buf, m, c, func() []byte { return packed })
}
