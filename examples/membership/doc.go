// Command membership changes the members of a cluster in one process. Each node has its own data
// directory and listens on loopback.
//
//	one voter --> three voters --> two and a witness --> another leader --> all restarted
//	   AddVoter x 2       Remove, AddVoter     TransferLeadership        the leader returns
//
// Everything is in main.go: the state machine, then the steps, each of which prints the voters and
// the leader. The data is in a temporary directory, which is removed at the end.
package main
