components:
  schemas:
    ActorsHandOver:
      additionalProperties: false
      properties:
        at:
          format: int64
          type: integer
        partition:
          format: int64
          type: integer
        stood:
          format: int64
          type: integer
        took:
          format: int64
          type: integer
      required:
        - partition
        - at
        - took
        - stood
      type: object
    ActorsInspection:
      additionalProperties: false
      properties:
        anonymousId:
          type: string
        at:
          format: int64
          type: integer
        conditions:
          items:
            $ref: "#/components/schemas/SessionConditionCount"
          type: array
        erased:
          format: int64
          type: integer
        idle:
          format: int64
          type: integer
        key:
          type: string
        linked:
          items:
            type: string
          type: array
        links:
          items:
            $ref: "#/components/schemas/RulesLink"
          type: array
        linksSince:
          format: int64
          type: integer
        memberships:
          items:
            $ref: "#/components/schemas/SessionMembership"
          type: array
        next:
          format: int64
          type:
            - integer
            - "null"
        partition:
          format: int64
          type: integer
        profile:
          $ref: "#/components/schemas/MembershipAttributes"
        read:
          format: int64
          minimum: 0
          type: integer
        recent:
          items:
            format: int64
            minimum: 0
            type: integer
          type: array
        recentSince:
          format: int64
          minimum: 0
          type: integer
        registers:
          items:
            $ref: "#/components/schemas/ActorsRegisterView"
          type: array
        revision:
          format: int64
          minimum: 0
          type: integer
        seq:
          format: int64
          minimum: 0
          type: integer
        session:
          anyOf:
            - $ref: "#/components/schemas/SessionOpenSession"
            - type: "null"
        sessions:
          format: int64
          type: integer
        signedInAs:
          type: string
        traits:
          additionalProperties: {}
          type: object
        traitsBlocked:
          type: boolean
        userId:
          type: string
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - partition
        - registers
        - recent
        - recentSince
        - read
        - key
        - revision
        - at
        - seq
        - next
        - session
        - sessions
        - idle
        - traits
        - memberships
        - conditions
      type: object
    ActorsPartitionCounts:
      additionalProperties: false
      properties:
        activations:
          format: int64
          minimum: 0
          type: integer
        doubts:
          format: int64
          minimum: 0
          type: integer
        duplicates:
          format: int64
          minimum: 0
          type: integer
        erasedEvents:
          format: int64
          minimum: 0
          type: integer
        erasedTraits:
          format: int64
          minimum: 0
          type: integer
        giving:
          format: int64
          type: integer
        handOvers:
          format: int64
          minimum: 0
          type: integer
        held:
          format: int64
          type: integer
        lag:
          format: int64
          minimum: 0
          type: integer
        loads:
          format: int64
          minimum: 0
          type: integer
        messages:
          format: int64
          minimum: 0
          type: integer
        passivations:
          format: int64
          minimum: 0
          type: integer
        present:
          format: int64
          type: integer
        refused:
          format: int64
          minimum: 0
          type: integer
        registerReads:
          format: int64
          minimum: 0
          type: integer
        rejected:
          format: int64
          minimum: 0
          type: integer
        restarts:
          format: int64
          minimum: 0
          type: integer
        sessions:
          format: int64
          type: integer
        takeovers:
          format: int64
          minimum: 0
          type: integer
        transitions:
          format: int64
          minimum: 0
          type: integer
        unacknowledged:
          format: int64
          type: integer
      required:
        - lag
        - sessions
        - present
        - held
        - unacknowledged
        - giving
        - messages
        - transitions
        - rejected
        - duplicates
        - erasedEvents
        - erasedTraits
        - refused
        - doubts
        - registerReads
        - loads
        - activations
        - passivations
        - restarts
        - takeovers
        - handOvers
      type: object
    ActorsRegisterView:
      additionalProperties: false
      properties:
        audience:
          type: string
        cause:
          type: string
        "n":
          format: int64
          minimum: 0
          type: integer
        position:
          type: string
        sequence:
          format: int64
          minimum: 0
          type: integer
        shadow:
          type: boolean
        type:
          type: string
      required:
        - audience
        - type
        - "n"
        - position
        - sequence
      type: object
    ActorsReplayStatus:
      additionalProperties: false
      properties:
        ahead:
          type: boolean
        below:
          format: int64
          minimum: 0
          type: integer
        keys:
          format: double
          type: number
        revision:
          format: int64
          minimum: 0
          type: integer
        seq:
          format: int64
          minimum: 0
          type: integer
      required:
        - revision
        - seq
        - below
        - ahead
        - keys
      type: object
    ActorsUpgradeStatus:
      additionalProperties: false
      properties:
        keys:
          format: int64
          type: integer
        left:
          format: int64
          type: integer
      required:
        - keys
        - left
      type: object
    AllCounts:
      additionalProperties: false
      properties:
        audiences:
          additionalProperties:
            $ref: "#/components/schemas/AudienceCounts"
          type: object
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - audiences
      type: object
    AudienceCount:
      additionalProperties: false
      properties:
        audience:
          type: string
        count:
          format: int64
          type: integer
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - audience
        - count
      type: object
    AudienceCounts:
      additionalProperties: false
      properties:
        entered:
          format: int64
          minimum: 0
          type: integer
        exited:
          format: int64
          minimum: 0
          type: integer
        members:
          format: int64
          type: integer
        timed:
          format: int64
          minimum: 0
          type: integer
      required:
        - members
        - entered
        - exited
        - timed
      type: object
    BusFinding:
      additionalProperties: false
      properties:
        about:
          type: string
        check:
          type: string
        found:
          type: string
        remedy:
          type: string
        severity:
          type: string
      required:
        - severity
        - check
        - found
      type: object
    BusVersion:
      additionalProperties: false
      properties:
        at:
          format: date-time
          type: string
        by:
          type: string
        change:
          type: string
        revision:
          format: int64
          minimum: 0
          type: integer
        version:
          format: int64
          minimum: 0
          type: integer
        yaml:
          type: string
      required:
        - revision
        - version
        - change
        - at
      type: object
    BusVersions:
      additionalProperties: false
      properties:
        audience:
          type: string
        next:
          format: int64
          minimum: 0
          type: integer
        versions:
          items:
            $ref: "#/components/schemas/BusVersion"
          type: array
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - audience
        - versions
        - next
      type: object
    ChangeOfHands:
      additionalProperties: false
      properties:
        at:
          format: int64
          type: integer
        cause:
          type: string
        from:
          type: string
        partition:
          format: int64
          type: integer
        to:
          type: string
      required:
        - partition
        - to
        - at
        - cause
      type: object
    ClusterStatus:
      additionalProperties: false
      properties:
        alarms:
          additionalProperties:
            format: int64
            minimum: 0
            type: integer
          type: object
        commit:
          type: string
        evaluation:
          format: int64
          type: integer
        go:
          type: string
        lastHandOver:
          $ref: "#/components/schemas/ChangeOfHands"
        latency:
          $ref: "#/components/schemas/Latency"
        lateness:
          $ref: "#/components/schemas/Latency"
        members:
          items:
            $ref: "#/components/schemas/MemberStatus"
          type: array
        node:
          type: string
        partitions:
          items:
            $ref: "#/components/schemas/OwnedPartition"
          type: array
        ready:
          type: boolean
        rejectedBy:
          additionalProperties:
            format: int64
            minimum: 0
            type: integer
          type: object
        total:
          $ref: "#/components/schemas/ActorsPartitionCounts"
        version:
          type: string
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - node
        - ready
        - members
        - partitions
        - total
        - alarms
        - rejectedBy
        - version
        - go
        - evaluation
      type: object
    Curve:
      additionalProperties: false
      properties:
        entered:
          items:
            format: int64
            minimum: 0
            type: integer
          type: array
        exited:
          items:
            format: int64
            minimum: 0
            type: integer
          type: array
        size:
          items:
            format: int64
            type: integer
          type: array
        timed:
          items:
            format: int64
            minimum: 0
            type: integer
          type: array
      required:
        - size
        - entered
        - exited
        - timed
      type: object
    ErrorDetail:
      additionalProperties: false
      properties:
        location:
          description: Where the error occurred, e.g. 'body.items[3].tags' or 'path.thing-id'
          type: string
        message:
          description: Error message text
          type: string
        value:
          description: The value at the given location
      type: object
    ErrorModel:
      additionalProperties: false
      properties:
        code:
          description: Identifies the error. Unlike detail, it never changes.
          examples:
            - audience_not_found
          type: string
        detail:
          description: A human-readable explanation specific to this occurrence of the problem.
          examples:
            - Property foo is required but is missing.
          type: string
        errors:
          description: Optional list of individual error details
          items:
            $ref: "#/components/schemas/ErrorDetail"
          type:
            - array
            - "null"
        instance:
          description: A URI reference that identifies the specific occurrence of the problem.
          examples:
            - https://example.com/error-log/abc123
          format: uri
          type: string
        status:
          description: HTTP status code
          examples:
            - 400
          format: int64
          type: integer
        title:
          description: A short, human-readable summary of the problem type. This value should not change between occurrences of the error.
          examples:
            - Bad Request
          type: string
        type:
          default: about:blank
          description: A URI reference to human-readable documentation for the error.
          examples:
            - https://example.com/errors/example
          format: uri
          type: string
      required:
        - status
        - code
        - detail
      type: object
    Examination:
      additionalProperties: false
      properties:
        at:
          format: date-time
          type: string
        findings:
          items:
            $ref: "#/components/schemas/BusFinding"
          type: array
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - at
        - findings
      type: object
    JournalCatalog:
      additionalProperties: false
      properties:
        events:
          items:
            $ref: "#/components/schemas/JournalNamed"
          type: array
        from:
          format: int64
          type: integer
        messages:
          format: int64
          minimum: 0
          type: integer
        read:
          format: int64
          type: integer
        rejected:
          items:
            $ref: "#/components/schemas/JournalRejected"
          type: array
        to:
          format: int64
          type: integer
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - from
        - to
        - messages
        - read
        - events
        - rejected
      type: object
    JournalEvent:
      additionalProperties: false
      properties:
        at:
          format: int64
          type: integer
        body: {}
        key:
          type: string
        messageId:
          type: string
        name:
          type: string
        occurred:
          format: int64
          type: integer
        partition:
          format: int64
          type: integer
        sequence:
          format: int64
          minimum: 0
          type: integer
        type:
          type: string
      required:
        - partition
        - sequence
        - at
        - occurred
        - key
        - type
        - body
      type: object
    JournalLatest:
      additionalProperties: false
      properties:
        events:
          items:
            $ref: "#/components/schemas/JournalEvent"
          type: array
        next:
          items:
            format: int64
            minimum: 0
            type: integer
          type: array
        passed:
          format: int64
          minimum: 0
          type: integer
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - events
        - next
        - passed
      type: object
    JournalNamed:
      additionalProperties: false
      properties:
        count:
          format: int64
          minimum: 0
          type: integer
        curve:
          items:
            format: int64
            minimum: 0
            type: integer
          type: array
        last:
          anyOf:
            - $ref: "#/components/schemas/JournalEvent"
            - type: "null"
        name:
          type: string
        people:
          format: int64
          type: integer
        properties:
          items:
            $ref: "#/components/schemas/JournalProperty"
          type: array
        type:
          type: string
      required:
        - type
        - count
        - people
        - curve
        - properties
        - last
      type: object
    JournalProperty:
      additionalProperties: false
      properties:
        distinct:
          format: int64
          type: integer
        kind:
          type: string
        least:
          format: double
          type: number
        most:
          format: double
          type: number
        name:
          type: string
        share:
          format: double
          type: number
        spread:
          items:
            format: double
            type: number
          type: array
        values:
          items:
            $ref: "#/components/schemas/JournalValue"
          type: array
      required:
        - name
        - share
        - kind
        - values
        - distinct
      type: object
    JournalRejected:
      additionalProperties: false
      properties:
        at:
          format: int64
          type: integer
        body:
          type: string
        count:
          format: int64
          type: integer
        detail:
          type: string
        reason:
          type: string
      required:
        - reason
        - count
        - detail
        - at
        - body
      type: object
    JournalTimeline:
      additionalProperties: false
      properties:
        changes:
          items: {}
          type: array
        events:
          items:
            $ref: "#/components/schemas/JournalEvent"
          type: array
        key:
          type: string
        linked:
          items:
            $ref: "#/components/schemas/JournalEvent"
          type: array
        next:
          format: int64
          minimum: 0
          type: integer
        partition:
          format: int64
          type: integer
        shadows:
          items: {}
          type: array
        since:
          format: int64
          type: integer
        unanswered:
          items:
            type: string
          type: array
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - key
        - partition
        - events
        - next
        - since
      type: object
    JournalValue:
      additionalProperties: false
      properties:
        share:
          format: double
          type: number
        value: {}
      required:
        - value
        - share
      type: object
    Latency:
      additionalProperties: false
      properties:
        of:
          format: int64
          minimum: 0
          type: integer
        overSeconds:
          format: int64
          type: integer
        p50:
          format: double
          type: number
        p99:
          format: double
          type: number
      required:
        - p50
        - p99
        - of
        - overSeconds
      type: object
    Member:
      additionalProperties: false
      properties:
        key:
          type: string
        since:
          description: when the user entered
          format: date-time
          type: string
      required:
        - key
        - since
      type: object
    MemberAnswer:
      additionalProperties: false
      properties:
        audience:
          type: string
        key:
          type: string
        member:
          type: boolean
        signedInAs:
          description: the user that this anonymous id was merged into
          type: string
        since:
          description: when the user entered; absent if not a member
          format: date-time
          type: string
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - audience
        - key
        - member
      type: object
    MemberStatus:
      additionalProperties: false
      properties:
        answers:
          type: boolean
        evaluation:
          format: int64
          type: integer
        id:
          type: string
        lastHandOver:
          $ref: "#/components/schemas/ActorsHandOver"
        leased:
          type: boolean
        leaving:
          type: boolean
        name:
          type: string
        partitions:
          format: int64
          type: integer
        rates:
          $ref: "#/components/schemas/Rates"
        ready:
          type: boolean
        rejoins:
          format: int64
          minimum: 0
          type: integer
        sessions:
          format: int64
          type: integer
        since:
          format: date-time
          type: string
        uptimeSeconds:
          format: int64
          type: integer
        version:
          type: string
      required:
        - name
        - id
        - answers
        - ready
        - leaving
        - leased
        - version
        - evaluation
        - since
        - uptimeSeconds
        - rejoins
        - partitions
        - sessions
        - rates
      type: object
    MembersPage:
      additionalProperties: false
      properties:
        audience:
          type: string
        count:
          description: total number of members, not the size of this page
          format: int64
          type: integer
        members:
          items:
            $ref: "#/components/schemas/Member"
          type: array
        next:
          description: cursor to pass as after for the next page; absent on the last page
          type: string
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - audience
        - count
        - members
      type: object
    MembershipAhead:
      additionalProperties: false
      properties:
        at:
          format: int64
          type: integer
        audience:
          type: string
        cause:
          type: string
        shadow:
          type: boolean
        type:
          type: string
      required:
        - audience
        - type
        - at
        - cause
      type: object
    MembershipAttributes:
      additionalProperties: false
      properties:
        at:
          description: the instant for which the values were computed
          format: date-time
          type: string
        attributes:
          additionalProperties: {}
          description: by name; missing values are left out
          type: object
        expiresAt:
          description: lower bound for when time alone changes the response; null means never
          format: date-time
          type:
            - string
            - "null"
        inexact:
          description: attributes that lost events at a memory limit
          items:
            type: string
          type: array
        key:
          type: string
        omitted:
          description: attributes that were dropped at a size limit
          items:
            type: string
          type: array
        position:
          description: position of the user's last applied message; 0-0-0 if there is none
          type: string
      required:
        - key
        - attributes
        - position
        - at
        - expiresAt
      type: object
    MembershipExplained:
      additionalProperties: false
      properties:
        changes:
          format: int64
          type:
            - integer
            - "null"
        condition:
          type: string
        events:
          items:
            $ref: "#/components/schemas/MembershipExplainedEvent"
          type: array
        eventsFound:
          format: int64
          type: integer
        fades:
          format: int64
          type: integer
        gates:
          items:
            $ref: "#/components/schemas/MembershipGate"
          type: array
        group:
          type: string
        inexact:
          type: boolean
        missing:
          type: string
        needs:
          type: string
        observed: {}
        of:
          items:
            $ref: "#/components/schemas/MembershipExplained"
          type: array
        otherMatches:
          format: int64
          type: integer
        spans:
          items:
            items:
              format: int64
              type: integer
            maxItems: 2
            minItems: 2
            type: array
          type: array
        steps:
          items:
            $ref: "#/components/schemas/MembershipExplainedStep"
          type: array
        "true":
          type: boolean
        unread:
          type: string
        unwanted:
          type: boolean
      required:
        - condition
        - observed
        - needs
        - "true"
        - changes
      type: object
    MembershipExplainedEvent:
      additionalProperties: false
      properties:
        at:
          format: int64
          type: integer
        messageId:
          type: string
        name:
          type: string
        occurred:
          format: int64
          type: integer
        partition:
          format: int64
          type: integer
        sequence:
          format: int64
          minimum: 0
          type: integer
      required:
        - partition
        - sequence
        - at
        - occurred
      type: object
    MembershipExplainedStep:
      additionalProperties: false
      properties:
        done:
          type: boolean
        event:
          $ref: "#/components/schemas/MembershipExplainedEvent"
        step:
          type: string
        until:
          format: int64
          type: integer
        waits:
          type: boolean
      required:
        - step
        - done
      type: object
    MembershipExplanation:
      additionalProperties: false
      properties:
        ahead:
          items:
            $ref: "#/components/schemas/MembershipAhead"
          type: array
        at:
          format: int64
          type: integer
        audience:
          type: string
        begins:
          format: int64
          type: integer
        changes:
          format: int64
          type:
            - integer
            - "null"
        ends:
          format: int64
          type:
            - integer
            - "null"
        gates:
          items:
            $ref: "#/components/schemas/MembershipGate"
          type: array
        key:
          type: string
        member:
          type: boolean
        partition:
          format: int64
          type: integer
        revision:
          format: int64
          minimum: 0
          type: integer
        session:
          format: int64
          type:
            - integer
            - "null"
        signedInAs:
          type: string
        since:
          format: int64
          type:
            - integer
            - "null"
        status:
          type: string
        version:
          format: int64
          minimum: 0
          type: integer
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
        when:
          $ref: "#/components/schemas/MembershipExplained"
        would:
          items:
            $ref: "#/components/schemas/MembershipWould"
          type: array
      required:
        - partition
        - key
        - audience
        - version
        - revision
        - status
        - at
        - member
        - since
        - session
        - ends
        - changes
        - when
        - gates
      type: object
    MembershipGate:
      additionalProperties: false
      properties:
        rule:
          type: string
        text:
          type: string
        until:
          format: int64
          type:
            - integer
            - "null"
      required:
        - rule
        - text
        - until
      type: object
    MembershipProfile:
      additionalProperties: false
      properties:
        at:
          description: the instant for which the values were computed
          format: date-time
          type: string
        attributes:
          additionalProperties: {}
          description: by name; missing values are left out
          type: object
        expiresAt:
          description: lower bound for when time alone changes the response; null means never
          format: date-time
          type:
            - string
            - "null"
        inexact:
          description: attributes that lost events at a memory limit
          items:
            type: string
          type: array
        key:
          type: string
        memberships:
          items:
            type: string
          type: array
        omitted:
          description: attributes that were dropped at a size limit
          items:
            type: string
          type: array
        position:
          description: position of the user's last applied message; 0-0-0 if there is none
          type: string
        signedInAs:
          description: the user that this anonymous id was last merged into
          type: string
      required:
        - memberships
        - key
        - attributes
        - position
        - at
        - expiresAt
      type: object
    MembershipWould:
      additionalProperties: false
      properties:
        changes:
          format: int64
          type:
            - integer
            - "null"
        member:
          type: boolean
        then: {}
      required:
        - then
        - member
        - changes
      type: object
    OwnedPartition:
      additionalProperties: false
      properties:
        activations:
          format: int64
          minimum: 0
          type: integer
        cause:
          type: string
        checkpoint:
          format: int64
          minimum: 0
          type: integer
        checkpointAge:
          format: int64
          type: integer
        doubts:
          format: int64
          minimum: 0
          type: integer
        duplicates:
          format: int64
          minimum: 0
          type: integer
        end:
          format: int64
          minimum: 0
          type: integer
        epoch:
          format: int64
          minimum: 0
          type: integer
        erasedEvents:
          format: int64
          minimum: 0
          type: integer
        erasedTraits:
          format: int64
          minimum: 0
          type: integer
        from:
          type: string
        giving:
          format: int64
          type: integer
        handOvers:
          format: int64
          minimum: 0
          type: integer
        held:
          format: int64
          type: integer
        lag:
          format: int64
          minimum: 0
          type: integer
        loads:
          format: int64
          minimum: 0
          type: integer
        logTime:
          format: int64
          type: integer
        messages:
          format: int64
          minimum: 0
          type: integer
        owner:
          type: string
        partition:
          format: int64
          type: integer
        passivations:
          format: int64
          minimum: 0
          type: integer
        present:
          format: int64
          type: integer
        refused:
          format: int64
          minimum: 0
          type: integer
        registerReads:
          format: int64
          minimum: 0
          type: integer
        rejected:
          format: int64
          minimum: 0
          type: integer
        replay:
          $ref: "#/components/schemas/ActorsReplayStatus"
        restarts:
          format: int64
          minimum: 0
          type: integer
        revision:
          format: int64
          minimum: 0
          type: integer
        seq:
          format: int64
          minimum: 0
          type: integer
        sessions:
          format: int64
          type: integer
        since:
          format: date-time
          type: string
        stalled:
          type: boolean
        state:
          type: string
        stuck:
          items:
            format: int64
            type: integer
          type: array
        takeoverTook:
          format: int64
          type: integer
        takeovers:
          format: int64
          minimum: 0
          type: integer
        transitions:
          format: int64
          minimum: 0
          type: integer
        unacknowledged:
          format: int64
          type: integer
        upgrade:
          $ref: "#/components/schemas/ActorsUpgradeStatus"
      required:
        - epoch
        - since
        - cause
        - partition
        - owner
        - state
        - seq
        - end
        - logTime
        - revision
        - checkpoint
        - checkpointAge
        - takeoverTook
        - lag
        - sessions
        - present
        - held
        - unacknowledged
        - giving
        - messages
        - transitions
        - rejected
        - duplicates
        - erasedEvents
        - erasedTraits
        - refused
        - doubts
        - registerReads
        - loads
        - activations
        - passivations
        - restarts
        - takeovers
        - handOvers
      type: object
    Rates:
      additionalProperties: false
      properties:
        messages:
          format: double
          type: number
        transitions:
          format: double
          type: number
      required:
        - messages
        - transitions
      type: object
    RecordedCost:
      additionalProperties: false
      properties:
        audience:
          type: string
        bytes:
          format: double
          type: number
        changes:
          format: double
          type: number
        events:
          format: int64
          type: integer
        nanoseconds:
          format: double
          type: number
        people:
          format: int64
          type: integer
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - audience
        - events
        - people
        - nanoseconds
        - bytes
        - changes
      type: object
    RecordedForecast:
      additionalProperties: false
      properties:
        at:
          format: int64
          type: integer
        audiences:
          additionalProperties:
            $ref: "#/components/schemas/RecordedMoves"
          type: object
        conditions:
          items:
            format: int64
            type: integer
          type: array
        done:
          format: int64
          type: integer
        large:
          format: int64
          type: integer
        messages:
          items:
            format: int64
            minimum: 0
            type: integer
          type: array
        of:
          format: int64
          type: integer
        past:
          $ref: "#/components/schemas/RecordedHindsight"
        pending:
          format: int64
          minimum: 0
          type: integer
        people:
          items:
            $ref: "#/components/schemas/RecordedMover"
          type: array
        rough:
          type: boolean
        sampled:
          format: int64
          type: integer
        spread:
          items:
            items:
              format: double
              type: number
            maxItems: 2
            minItems: 2
            type: array
          type: array
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - at
        - done
        - of
        - audiences
        - conditions
        - people
      type: object
    RecordedHindsight:
      additionalProperties: false
      properties:
        at:
          items:
            format: int64
            type: integer
          type: array
        begins:
          format: int64
          type: integer
        changes:
          $ref: "#/components/schemas/RecordedPair"
        entered:
          format: int64
          type: integer
        leftOut:
          format: int64
          type: integer
        new:
          items:
            $ref: "#/components/schemas/RecordedLate"
          type: array
        people:
          $ref: "#/components/schemas/RecordedPair"
        with:
          items:
            format: int64
            type: integer
          type: array
        without:
          items:
            format: int64
            type: integer
          type: array
      required:
        - at
        - with
        - without
        - entered
        - leftOut
        - people
        - changes
        - new
        - begins
      type: object
    RecordedLate:
      additionalProperties: false
      properties:
        at:
          format: int64
          type: integer
        because:
          items:
            $ref: "#/components/schemas/RecordedObserved"
          type: array
        key:
          type: string
      required:
        - key
        - at
        - because
      type: object
    RecordedMover:
      additionalProperties: false
      properties:
        because:
          items:
            $ref: "#/components/schemas/RecordedObserved"
          type: array
        enters:
          type: boolean
        key:
          type: string
      required:
        - key
        - enters
        - because
      type: object
    RecordedMoves:
      additionalProperties: false
      properties:
        enter:
          format: int64
          type: integer
        leave:
          format: int64
          type: integer
        members:
          format: int64
          type: integer
      required:
        - members
        - enter
        - leave
      type: object
    RecordedObserved:
      additionalProperties: false
      properties:
        condition:
          type: string
        observed: {}
      required:
        - condition
        - observed
      type: object
    RecordedPair:
      additionalProperties: false
      properties:
        with:
          format: int64
          type: integer
        without:
          format: int64
          type: integer
      required:
        - without
        - with
      type: object
    RulesLink:
      additionalProperties: false
      properties:
        at:
          format: int64
          type: integer
        public:
          type: boolean
        rank:
          format: int64
          type: integer
        user:
          type: string
      required:
        - user
        - at
        - rank
      type: object
    SessionConditionCount:
      additionalProperties: false
      properties:
        changes:
          format: int64
          type:
            - integer
            - "null"
        condition:
          type: string
        inexact:
          type: boolean
        needs:
          type: string
        observed: {}
        "true":
          type: boolean
      required:
        - condition
        - observed
        - needs
        - "true"
        - changes
      type: object
    SessionMembership:
      additionalProperties: false
      properties:
        audience:
          type: string
        shadow:
          type: boolean
        since:
          format: int64
          type: integer
      required:
        - audience
        - since
      type: object
    SessionOpenSession:
      additionalProperties: false
      properties:
        ends:
          format: int64
          type: integer
        events:
          format: int64
          type: integer
        id:
          type: string
        lastActivity:
          format: int64
          type: integer
        pages:
          format: int64
          type: integer
        start:
          format: int64
          type: integer
      required:
        - id
        - start
        - lastActivity
        - ends
        - events
        - pages
      type: object
    Sizes:
      additionalProperties: false
      properties:
        at:
          items:
            format: int64
            type: integer
          type: array
        audiences:
          additionalProperties:
            $ref: "#/components/schemas/Curve"
          type: object
        day:
          $ref: "#/components/schemas/Traffic"
        quiet:
          additionalProperties:
            format: int64
            type: integer
          type: object
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - audiences
        - day
        - at
      type: object
    Traffic:
      additionalProperties: false
      properties:
        at:
          items:
            format: int64
            type: integer
          type: array
        events:
          items:
            format: int64
            minimum: 0
            type: integer
          type: array
      required:
        - events
        - at
      type: object
    Warning:
      additionalProperties: false
      properties:
        code:
          examples:
            - unknown_field
          type: string
        field:
          examples:
            - userId
          type: string
        message:
          type: string
      required:
        - code
        - field
        - message
      type: object
  securitySchemes:
    lookupToken:
      description: A token of any scope, from `usher tokens create`.
      scheme: bearer
      type: http
    token:
      description: A token whose scope includes the operation's `x-scope`.
      scheme: bearer
      type: http
info:
  description: Look-ups, queries and administration. Any node responds for the whole installation.
  title: Usher
  version: "1"
openapi: 3.1.0
paths:
  /v1/audiences:
    get:
      operationId: count-audiences
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AllCounts"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - lookupToken: []
        - {}
      summary: Count the members of all audiences
      x-scope: lookup
  /v1/audiences/{audience}:
    get:
      operationId: count-members
      parameters:
        - in: path
          name: audience
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AudienceCount"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - lookupToken: []
        - {}
      summary: Count the members of an audience
      x-scope: lookup
  /v1/audiences/{audience}/export:
    get:
      description: Streams one row per member. If the export fails midway, it ends with an invalid line and the connection is aborted. A complete one has the trailer `Usher-Rows`.
      operationId: export-members
      parameters:
        - in: path
          name: audience
          required: true
          schema:
            type: string
        - description: Traits to include, repeated or separated by commas. A dotted path reads a nested value.
          explode: true
          in: query
          name: traits
          schema:
            description: Traits to include, repeated or separated by commas. A dotted path reads a nested value.
            items:
              type: string
            type:
              - array
              - "null"
        - explode: false
          in: query
          name: format
          schema:
            default: csv
            enum:
              - csv
              - jsonl
            type: string
      responses:
        "200":
          content:
            application/x-ndjson:
              schema:
                type: string
            text/csv:
              schema:
                type: string
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - token: []
        - {}
      summary: Export the members of an audience, with traits
      x-scope: read
  /v1/audiences/{audience}/members:
    get:
      operationId: list-members
      parameters:
        - in: path
          name: audience
          required: true
          schema:
            type: string
        - description: "cursor: the next field of the previous page"
          explode: false
          in: query
          name: after
          schema:
            description: "cursor: the next field of the previous page"
            type: string
        - explode: false
          in: query
          name: limit
          schema:
            default: 500
            format: int64
            maximum: 500
            minimum: 1
            type: integer
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MembersPage"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - lookupToken: []
        - {}
      summary: List the members of an audience
      x-scope: lookup
  /v1/audiences/{audience}/members/{key}:
    get:
      operationId: is-member
      parameters:
        - in: path
          name: audience
          required: true
          schema:
            type: string
        - description: the user id, or the anonymous id of an unidentified visitor
          in: path
          name: key
          required: true
          schema:
            description: the user id, or the anonymous id of an unidentified visitor
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MemberAnswer"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - lookupToken: []
        - {}
      summary: Check whether a user is in an audience
      x-scope: lookup
  /v1/catalog:
    post:
      description: On NATS, this query is `usher.catalog`.
      operationId: ask-catalog
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: {}
              properties:
                over:
                  format: int64
                  type: integer
              type: object
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/JournalCatalog"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "413":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Request Entity Too Large
        "415":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unsupported Media Type
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - token: []
        - {}
      summary: Summarize incoming and rejected events by name
      x-scope: read
  /v1/cost:
    post:
      description: On NATS, this query is `usher.cost`.
      operationId: ask-cost
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: {}
              properties:
                audience:
                  type: string
                definitions:
                  type: string
              type: object
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RecordedCost"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "413":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Request Entity Too Large
        "415":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unsupported Media Type
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - token: []
        - {}
      summary: Measure the cost of an audience
      x-scope: read
  /v1/doctor:
    post:
      description: On NATS, this query is `usher.doctor`.
      operationId: ask-doctor
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: {}
              type: object
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Examination"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "413":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Request Entity Too Large
        "415":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unsupported Media Type
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - token: []
        - {}
      summary: Run the checks of usher doctor
      x-scope: read
  /v1/events:
    post:
      description: On NATS, this query is `usher.events`.
      operationId: ask-events
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: {}
              properties:
                after:
                  items:
                    format: int64
                    minimum: 0
                    type: integer
                  type:
                    - array
                    - "null"
                event:
                  type: string
                key:
                  type: string
                limit:
                  format: int64
                  type: integer
                text:
                  type: string
              type: object
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/JournalLatest"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "413":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Request Entity Too Large
        "415":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unsupported Media Type
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - token: []
        - {}
      summary: Sample incoming events
      x-scope: read
  /v1/explain:
    post:
      description: On NATS, this query is `usher.explain`.
      operationId: ask-explain
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: {}
              properties:
                ahead:
                  type: boolean
                at:
                  format: int64
                  type: integer
                audience:
                  type: string
                draft:
                  type: string
                from:
                  format: int64
                  type: integer
                key:
                  type: string
                then: {}
                until:
                  format: int64
                  type: integer
                would:
                  type: boolean
              required:
                - key
                - audience
              type: object
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MembershipExplanation"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "413":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Request Entity Too Large
        "415":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unsupported Media Type
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - token: []
        - {}
      summary: Explain a membership now, at a past time or after a hypothetical event
      x-scope: read
  /v1/members:
    post:
      description: With `audience` and `key` the response is one membership, with `audience` alone a page, and otherwise all counts. On NATS, this query is `usher.members`.
      operationId: ask-members
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: {}
              properties:
                after:
                  type: string
                audience:
                  type: string
                except:
                  type: string
                key:
                  type: string
                limit:
                  format: int64
                  type: integer
                partitions:
                  items:
                    format: int64
                    type: integer
                  type:
                    - array
                    - "null"
                shadows:
                  type: boolean
              type: object
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/MembersPage"
                  - $ref: "#/components/schemas/MemberAnswer"
                  - $ref: "#/components/schemas/AllCounts"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "413":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Request Entity Too Large
        "415":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unsupported Media Type
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - lookupToken: []
        - {}
      summary: List, check or count the members of audiences
      x-scope: lookup
  /v1/preview:
    post:
      description: On NATS, this query is `usher.preview`.
      operationId: ask-preview
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: {}
              properties:
                count:
                  type: string
                definitions:
                  type: string
                done:
                  format: int64
                  type: integer
                estimate:
                  type: boolean
                partition:
                  format: int64
                  type: integer
                prune:
                  type: boolean
                since:
                  format: int64
                  type: integer
                spread:
                  format: int64
                  type: integer
                until:
                  format: int64
                  type: integer
              required:
                - partition
                - definitions
              type: object
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RecordedForecast"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "413":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Request Entity Too Large
        "415":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unsupported Media Type
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - token: []
        - {}
      summary: Preview the impact of a definition change
      x-scope: read
  /v1/profiles/{key}:
    get:
      description: Values are as of the time of the request. An unknown user has the values of an empty history. On NATS, this query is `usher.lookup.profile`.
      operationId: ask-profile
      parameters:
        - in: path
          name: key
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MembershipProfile"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - lookupToken: []
        - {}
      summary: Get a user's attributes and memberships
      x-scope: lookup
  /v1/session:
    post:
      description: On NATS, this query is `usher.session`.
      operationId: ask-session
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: {}
              properties:
                key:
                  type: string
              required:
                - key
              type: object
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ActorsInspection"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "413":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Request Entity Too Large
        "415":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unsupported Media Type
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - token: []
        - {}
      summary: Get a user's state
      x-scope: read
  /v1/sizes:
    post:
      description: On NATS, this query is `usher.sizes`.
      operationId: ask-sizes
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: {}
              properties:
                audience:
                  type: string
              type: object
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Sizes"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "413":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Request Entity Too Large
        "415":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unsupported Media Type
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - token: []
        - {}
      summary: Get recent audience sizes, entries and exits
      x-scope: read
  /v1/status:
    post:
      description: On NATS, this query is `usher.status`.
      operationId: ask-status
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: {}
              type: object
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ClusterStatus"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "413":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Request Entity Too Large
        "415":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unsupported Media Type
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - token: []
        - {}
      summary: Get the status and latency of nodes and partitions
      x-scope: read
  /v1/timeline:
    post:
      description: On NATS, this query is `usher.timeline`.
      operationId: ask-timeline
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: {}
              properties:
                before:
                  format: int64
                  minimum: 0
                  type: integer
                key:
                  type: string
                limit:
                  format: int64
                  type: integer
              required:
                - key
              type: object
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/JournalTimeline"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "413":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Request Entity Too Large
        "415":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unsupported Media Type
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - token: []
        - {}
      summary: Get a user's events and transitions
      x-scope: read
  /v1/versions:
    post:
      description: On NATS, this query is `usher.versions`.
      operationId: ask-versions
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: {}
              properties:
                audience:
                  type: string
                before:
                  format: int64
                  minimum: 0
                  type: integer
                limit:
                  format: int64
                  type: integer
              required:
                - audience
              type: object
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/BusVersions"
          description: OK
        "400":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Bad Request
        "401":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unauthorized
        "403":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Forbidden
        "404":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Not Found
        "413":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Request Entity Too Large
        "415":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unsupported Media Type
        "422":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Unprocessable Entity
        "500":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Internal Server Error
        "503":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Service Unavailable
      security:
        - token: []
        - {}
      summary: Get an audience's version history
      x-scope: read
