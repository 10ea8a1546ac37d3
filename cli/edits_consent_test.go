package cli

import "testing"

func TestTheReloadOfADeploymentIsNoConsentToAnEmptyStart(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.start()
	e.fill(0)
	const waits = "the next start waits for its data"
	e.configure("store = 'moved'\n")
	awaitText(t, outputOf("check -c "+e.file), waits) // the record has seen the message
	expect(t, "step allow --config "+e.file, 0)
	for range 2 { // the second reload brings no new harm
		expect(t, "reload -c "+e.file, 0, waits)
		expect(t, "check -c "+e.file, exitFailed, waits)
	}
	expect(t, "reload --allow-loss -c "+e.file, 0)
	expect(t, "check -c "+e.file, 0)
}
