// Package sealing lets package pipeline call the two steps of codec.SealFrame separately, so that it
// can compress a frame before the frame has a log ID. Exporting them from codec would make them part
// of the released API.
package sealing

// Steps is set when package codec is initialized, and read-only afterwards. It has no better type
// here, because its methods use the types of codec, which imports this package.
var Steps any
