// Package nodestatus defines what a node tells operators about itself. It does no I/O.
//
//	status.go and its siblings  the model, whose JSON is the response of /status
//	problems.go                 the list of problems, and those that follow from the model
//	verdict.go                  the facts of the model that package health judges
//	text*.go                    the model as the commands print it
//	public.go                   the part of the model that anybody may see
//	board.go                    the latest status, for readers on other goroutines
//
// Package statusbuilder fills the model in, and package monitor serves it. The text stays in this package
// because String is a method of node.Status.
package nodestatus
