// Package blocks has the list in which the log stores facts about each frame. It grows by millions
// of small elements without copying them, and frees memory when elements are removed at either end.
// [Trim] frees plain buffers of frames after a burst, such as when a peer has caught up, and
// [Add] appends a large element to one.
package blocks
