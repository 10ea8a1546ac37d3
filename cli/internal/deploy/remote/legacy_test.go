package remote

import (
	"testing"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/internal/forecast"
	"holdfast/internal/health"
)

func TestTheTextOfRelease06GivesTheSameFacts(t *testing.T) {
	const hidden = `no client can reach stream "A" of account APP, because the configuration does not serve that account`
	report, err := reportOf("forecast", func(function string) (string, error) {
		if function != "old_forecast" {
			return "", &stepError{`unknown command "step"`, unknownStep}
		}
		return "warning: " + hidden + "; move it to B\n  the account has 3 messages\n", nil
	})
	if err != nil || len(report.Hidden) != 1 || report.Hidden[0].Cause != "" {
		t.Fatalf("got %+v, %v", report, err)
	}
	status := &plan.Status{Alarms: []string{"an alarm"}, Warnings: []string{hidden + "; move it to C", `the definition of stream "A" is not applied`}}
	oldHidden(report, status)
	oldProblems(status)
	if report.Hidden[0].Cause != forecast.Harmless || len(status.Problems) != 2 || status.Problems[1].Kind != health.Definition {
		t.Errorf("got %+v and %+v", report, status.Problems)
	}
}
