// Package clientcmd implements `signet client`, whose commands edit, show and test the clients
// files. The package handles flags, prompts and output, and leaves the rest to package clients and
// to the packages under admin. No command contacts Vault or a replica, so an edit takes effect when
// the replicas reload the file.
//
// # How a file is edited
//
// Start at client.go, which lists the commands, and follow enabled.go, which is the shortest edit.
// Every edit takes the same steps:
//
//  1. It finds the configuration, if there is one, and the client's file (target.go).
//  2. target.edit locks the file's directory, and passes the text to a function that changes it
//     with package clientsfile. The file is replaced only if that function succeeds.
//  3. It loads the files as a new replica would, to warn about what replicas will reject.
//
// # Commands
//
//	add, new          add.go and new.go, which share creation.go and its advice in warnings.go
//	secret            secret.go; dropold.go for --drop-old
//	remove            remove.go
//	disable, enable   enabled.go
//	list              list.go
//	show, access      access.go
//	diff              diff*.go
//	match, test       match*.go and ruletests*.go, which print the results of package clientmatch
//
// show, access and diff print a view from package clientaccess, which view.go loads. Only list,
// remove and secret --drop-old read Redis, to say when a credential was last used (list.go, uses.go).
package clientcmd
