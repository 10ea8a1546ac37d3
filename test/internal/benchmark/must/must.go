// Package must ends a measurement at its first error, as t.Fatal ends a test.
//
// [Do], [Get] and [Fail] panic, and [Catch] turns that panic into an error. So call them only below Catch, which includes
// the goroutines that package benchmark starts. Do not call them in a callback of a client library.
package must

import (
	"fmt"
	"path/filepath"
	"runtime"
)

// failure tells the panics of this package from those of a bug.
type failure struct{ err error }

// Do fails unless err is nil.
func Do(err error) {
	if err != nil {
		fail(err)
	}
}

// Get returns the value, and fails unless err is nil.
func Get[T any](value T, err error) T {
	if err != nil {
		fail(err)
	}
	return value
}

// Fail fails with the error that [fmt.Errorf] makes of its arguments.
func Fail(format string, args ...any) { fail(fmt.Errorf(format, args...)) }

func fail(err error) {
	_, file, line, _ := runtime.Caller(2)
	panic(failure{fmt.Errorf("%s:%d: %w", filepath.Base(file), line, err)})
}

// Catch runs a job. If the job fails, Catch returns its error with the file and the line of the failure.
func Catch(job func()) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case failure:
			err = r.err
		default:
			panic(r)
		}
	}()
	job()
	return nil
}
