// Command platforms checks that the module and its tests have all that they use on other systems:
// platforms GOOS/GOARCH... It reads types alone, which takes seconds where a build of all
// dependencies takes minutes.
package main
