// Package child is a part of the benchmark suite and not for programs: it runs helper processes,
// such as nodes and the relay, that never outlive the run.
//
//	[Start] --- stdin: a request, one line of JSON ---> [Serve]
//	        <-- stdout: one line of JSON, once it serves
//	[Process.Stop] closes stdin, as the parent's death does: the child ends.
package child
