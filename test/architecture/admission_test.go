package architecture

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// admissions says for each kind of command why no client can use up the reserve of a full store with it.
// node/serving/frontend/reserve.go has the parts of the reserve.
var admissions = map[string]string{
	"needs space beyond the reserve or the part of small writers, or belongs to a message that does": `OpPublish OpPublishHeader OpCreateStream OpPrecondition
		OpAtomic OpFast OpOrigin OpBeginIntake OpTakeConsumer OpEndIntake OpDeadLetter OpAckJob OpSentBy OpBeginMigration
		OpMigrateConsumer OpEndMigration OpStanOpen ReplyTo`,
	"takes its part of the reserve": `OpUpdateStream OpCreateConsumer OpDeliver OpDeliverNew OpTerminate OpMove OpStanConnect
		OpStanSubscribe OpStanDeliver OpStanImport OpAudit Connect Subscribe Publish Convert`,
	"frees space": `OpDeleteStream OpPurgeStream OpPurgeStep OpDeleteMessage OpDeleteConsumer OpRemoveInactive OpAcks OpResetConsumer
		OpEnd OpEndFast OpDropMessages OpSettleNotices OpClearLosses OpClearLossesOf OpLoseNotice OpStanClose OpStanExpire OpStanLeave
		OpStanAcks OpRemoveRanges Detach EndHost EndSession Unsubscribe Release Acks ForgetWill`,
	"changes only fields of a fixed size": `OpPauseConsumer OpSkipTo OpReschedule OpNoteOffset OpHoldLetters OpNumberNotices OpNoteContact
		OpAdoptOrigin OpResumeConsumer OpNoteBranch OpCountRefusals OpNoteSmallPull OpStanPresence OpStanLimit OpStanResend
		OpSkipCopied OpPassOver OpHoldFeed Open Recovered`,
	"adds to a list that has a bound": `OpNoteGap OpShiftMirror Report`,
	"changes no state":                `OpReceipts OpUnawaited OpNoteWaitingWorker OpStanPing Sync Accepted`,
	"comes from no client":            `OpLimitAccount OpDeclare OpDeclareNext OpReassign OpCorrectDate OpLoseMessage Restrict Bridge`,
	"has kinds of its own":            `OpMQTT`,
}

func TestEveryKindOfCommandHasItsAdmission(t *testing.T) {
	kinds := constantsOfType(t, "../../node/machine/internal/command", "Opcode")
	kinds = append(kinds, constantsOfType(t, "../../internal/mqtt/mqttlog", "Kind")...)
	var listed []string
	for _, names := range admissions {
		listed = append(listed, strings.Fields(names)...)
	}
	for _, kind := range kinds {
		if !slices.Contains(listed, kind) {
			t.Errorf("%s is not in admissions; decide what keeps it from using up the reserve of a full store, and list it there", kind)
		}
	}
	for i, name := range listed {
		if !slices.Contains(kinds, name) || slices.Index(listed, name) != i {
			t.Errorf("admissions has %s twice, or that is no kind of command", name)
		}
	}
}

// constantsOfType returns the names of a package's constants that are declared with a type, or that repeat such a declaration.
func constantsOfType(t *testing.T, directory, typeName string) (names []string) {
	paths, err := filepath.Glob(directory + "/*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, declaration := range file.Decls {
			if group, ok := declaration.(*ast.GenDecl); ok && group.Tok == token.CONST {
				names = append(names, namesOfType(group, typeName)...)
			}
		}
	}
	return names
}

func namesOfType(constants *ast.GenDecl, typeName string) (names []string) {
	hasType := false
	for _, spec := range constants.Specs {
		constant := spec.(*ast.ValueSpec)
		if len(constant.Values) > 0 {
			declared, isNamed := constant.Type.(*ast.Ident)
			hasType = isNamed && declared.Name == typeName
		}
		for _, name := range constant.Names {
			if hasType {
				names = append(names, name.Name)
			}
		}
	}
	return names
}
