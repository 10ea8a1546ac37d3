package mesh

// switches turns clauses of the rules off, one by one, to show that each of them
// is needed: with it off, a named schedule breaks a named check. The zero value
// has every clause on. Nothing that a production build contains sets a field.
type switches struct {
	confirm           bool // P5(1): every member confirms before anything is persisted
	confirmStepsDown  bool // P5(1): a confirming leader drops leadership
	leaderRefuses     bool // P5(1): a leader in contact with its quorum refuses
	ownPicture        bool // P5(1): a member confirms only what it sees itself
	promiseDropsStage bool // P3: a promise discards a half-staged copy
	rankByFounding    bool // P5: survivors rank by founding epoch; off: by epoch
	serveLagging      bool // P4: a leader that is not ready offers copies to who lags
	bump              bool // P6: a leader bumps above foreign promises and epochs
	oneLive           bool // P6: of two live lineages neither bumps
	ownPromise        bool // P5(4): the founder's own promise is still this attempt
	counter           bool // P1: pinned statuses compare with promise, counter and boot
	exact             weak // P5: electability
	removeThenAdd     bool // P2: a replacement removes first
	nonce             bool // P2: a replacement needs a reply to a later request
	holderStays       bool // P4: a holder of L never restages from L, save frozen and forward
	aboveEpoch        bool // P3, P4: a copy's epoch is above the promise; off: or equal
	leaveRule         bool // P4: a holder leaves only with a grant or as a prefix
	leaveTest         bool // P5: a member confirms and grants only if it may leave
	exactAttempt      bool // P4: a grant is recognised by its attempt, not its number
	freshStore        bool // P5(4): a founder has a fresh store ID
	remember          bool // a store that has less than was heard of it before counts for nothing
	successor         bool // P9: a store is told of a later founding on its log
	agreement         bool // P11: M changes only to a list that a majority of the voters has
	sameList          bool // P11: all who take part in a founding have the founder's list
	formerMembers     bool // P11: a founding misses the members that a log names and the list lacks
	outsiders         bool // P10: a founding misses the outsiders that hold newer data
	visitors          bool // P10: an outsider of another lineage is sent this store's status
	halt              bool // P9: a store stops if a successor with other members exists
	secession         bool // P9: a removed member's lineage does not report itself as a successor
	disown            bool // P9: a store ignores a successor that a removed member reports
	departed          bool // P4, P6: the lineage of a member that has left is no rival, and no store joins it
	leaving           bool // P10: a founding misses the members that are marked as leaving
	spentGrant        bool // P5, P12: a survivor's grant may have led to a lineage that served
	votersAsMembers   bool // P11: an edited list says nothing about members that were never recorded
	followedRival     bool // P6: a lineage lives if a peer follows its leader
	archiveAhead      bool // P13: an archive that is ahead of every store wins
	archiveAncestry   bool // P13: an archive wins over a store only if it has that store's lineage
	archiveDoubt      bool // P13: a member in doubt about its archive agrees to no empty cluster, and to no unproven archive
	servedLast        bool // P13: of two unrelated archives, that of the lineage which a majority served last wins
	left              bool // P13: a lineage that a record calls left never wins
	missedReturn      bool // P13: a record that has missed the return to a lineage does not call it left
	recordedEpoch     bool // P13: a founding's epoch is above those of the records
	everyMember       bool // P5: a status from every member; off: a blank majority will do
}

// weak is a wrong way to tell whether a lineage is lost.
type weak uint8

const (
	weakOff     weak = iota // exact
	countListed             // a listed voter is lost if its store is absent
	countAbove              // or promised above the candidate's epoch
)
