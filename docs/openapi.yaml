components:
  schemas:
    AccountList:
      additionalProperties: false
      properties:
        accounts:
          items:
            $ref: "#/components/schemas/AuthAccount"
          type: array
        next:
          type: string
      required:
        - accounts
      type: object
    ActorsChangeStatus:
      additionalProperties: false
      properties:
        done:
          format: double
          type: number
        elapsed:
          format: int64
          type: integer
        revision:
          format: int64
          minimum: 0
          type: integer
        stage:
          type: string
      required:
        - revision
        - stage
        - done
        - elapsed
      type: object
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
        active:
          type: boolean
        anonymousId:
          type: string
        at:
          format: int64
          type: integer
        conditions:
          items:
            $ref: "#/components/schemas/SessionConditionCount"
          type: array
        contact:
          additionalProperties: {}
          type: object
        enrollments:
          additionalProperties:
            $ref: "#/components/schemas/RulesEnrollment"
          type: object
        entity:
          type: string
        erased:
          format: int64
          type: integer
        erasing:
          type: boolean
        expired:
          type: boolean
        idle:
          format: int64
          type: integer
        key:
          type: string
        lastMessage:
          format: int64
          type: integer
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
        neverGranted:
          items:
            type: string
          type: array
        next:
          format: int64
          type:
            - integer
            - "null"
        node:
          type: string
        owned:
          items:
            type: string
          type: array
        ownedAt:
          format: int64
          type: integer
        ownedFull:
          type: boolean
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
        setAside:
          items:
            additionalProperties: {}
            type: object
          type: array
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
        - active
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
        copies:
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
        uncopied:
          format: int64
          minimum: 0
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
        - copies
        - uncopied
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
    AddressMatch:
      additionalProperties: false
      properties:
        key:
          type: string
        trait:
          type: string
        trusted:
          description: A server or a sync set the address. Otherwise it came through a public key, so it may be another person's.
          type: boolean
      required:
        - key
        - trait
        - trusted
      type: object
    AddressRecords:
      additionalProperties: false
      properties:
        records:
          description: One for each address, in the request's order. It is empty if nothing is recorded.
          items:
            $ref: "#/components/schemas/SuppressRecord"
          type: array
      required:
        - records
      type: object
    AddressResult:
      additionalProperties: false
      properties:
        entities:
          description: The orders and other owned entities that a server created for a guest with the address.
          items:
            $ref: "#/components/schemas/AddressMatch"
          type: array
        more:
          description: Only 20 of the trusted users are listed.
          type: boolean
        moreEntities:
          description: Only 200 of the entities are listed.
          type: boolean
        moreUntrusted:
          description: Only 20 of the other users are listed.
          type: boolean
        problem:
          description: Why the text was not searched for.
          type: string
        users:
          description: Trusted ones first.
          items:
            $ref: "#/components/schemas/AddressMatch"
          type: array
      required:
        - users
      type: object
    AdminCampaign:
      additionalProperties: false
      properties:
        by:
          description: Who changed it last.
          type: string
        kept:
          description: The change does not delete it.
          type: boolean
        name:
          examples:
            - destination/reminder
          type: string
      required:
        - name
      type: object
    AdminDifference:
      additionalProperties: false
      properties:
        fields:
          items:
            $ref: "#/components/schemas/AdminField"
          type: array
        kind:
          type: string
        name:
          type: string
      required:
        - kind
        - name
        - fields
      type: object
    AdminDocument:
      additionalProperties: false
      properties:
        key:
          description: A definition's key, or KIND/NAME of a resource.
          type: string
        kind:
          type: string
        model:
          $ref: "#/components/schemas/ModelsStatus"
          description: The columns, size and last load of a model.
        name:
          description: The display name.
          type: string
        schedule:
          $ref: "#/components/schemas/ScheduleStatus"
          description: The dates of an audience, within those of the one that it follows.
        status:
          description: Absent for a resource.
          enum:
            - active
            - paused
            - shadow
          type: string
        text:
          description: The canonical form, without comments.
          type: string
        version:
          format: int64
          minimum: 0
          type: integer
      required:
        - kind
        - key
        - version
      type: object
    AdminField:
      additionalProperties: false
      properties:
        after:
          description: As JSON. Absent if the field is removed.
          type: string
        before:
          description: As JSON. Absent if the field is added.
          type: string
        path:
          examples:
            - when.all[0].count.gte
          type: string
      required:
        - path
      type: object
    AdminListing:
      additionalProperties: false
      properties:
        documents:
          items:
            $ref: "#/components/schemas/AdminDocument"
          type: array
        historyError:
          description: Why incomplete is unknown.
          type: string
        incomplete:
          items:
            $ref: "#/components/schemas/HistoryCondition"
          type: array
        revision:
          description: The revision of the definitions; 0 if only resources were requested.
          format: int64
          minimum: 0
          type: integer
        skipped:
          description: A later change interrupted the backfill of the revision in the request, which so never became active.
          type: boolean
      required:
        - revision
        - documents
      type: object
    AdminPlan:
      additionalProperties: false
      properties:
        addressed:
          description: As YAML, the stored audiences of addresses and announcements that the files lack.
          type: string
        addresses:
          description: The required addresses of the changed audiences and destinations.
          items:
            $ref: "#/components/schemas/ControlAddress"
          type: array
        ahead:
          description: The change only pauses or deletes, and takes effect before a running backfill ends.
          type: boolean
        announcements:
          description: The future announcements that the change creates or affects.
          items:
            $ref: "#/components/schemas/ControlAnnouncement"
          type: array
        campaignHours:
          description: The affected campaigns whose channel has send_during, or loses it.
          items:
            $ref: "#/components/schemas/ControlCampaignHours"
          type: array
        cancels:
          description: The change only undoes edits that are still being backfilled.
          type: boolean
        concurrent:
          description: The changes by others since the revision in since.
          items:
            $ref: "#/components/schemas/ControlItem"
          type: array
        differences:
          description: The changed fields, if they were requested.
          items:
            $ref: "#/components/schemas/AdminDifference"
          type: array
        discardsHistory:
          description: The conditions whose history from before the retained log is discarded.
          items:
            $ref: "#/components/schemas/HistoryDiscard"
          type: array
        discardsImports:
          items:
            $ref: "#/components/schemas/HistoryLoss"
          type: array
        drops:
          description: The destinations that lose pending transitions or dead letters.
          items:
            $ref: "#/components/schemas/DestinationDrop"
          type: array
        endsMeasurements:
          description: The audiences whose lift results are discarded.
          items:
            type: string
          type: array
        failingTests:
          description: The tests in the files that fail after the change, and a note if some were not run.
          items:
            $ref: "#/components/schemas/AdminWarning"
          type: array
        falsePremises:
          description: What findings may assume, but is not so in this installation.
          items:
            type: string
          type: array
        fitError:
          description: Why fitWarnings and addresses are unknown.
          type: string
        fitWarnings:
          description: Disagreements with stored definitions and resources.
          items:
            $ref: "#/components/schemas/AdminWarning"
          type: array
        historyError:
          description: Why incomplete and discardsImports are unknown.
          type: string
        id:
          description: Identifies the revision and the items.
          type: string
        incomplete:
          description: The new conditions whose history does not cover their window.
          items:
            $ref: "#/components/schemas/HistoryCondition"
          type: array
        items:
          description: Everything that the request names or changes.
          items:
            $ref: "#/components/schemas/ControlItem"
          type: array
        joined:
          description: The added destinations that get the transitions of an earlier change, as KIND/NAME.
          items:
            type: string
          type: array
        launched:
          description: With prune, the campaigns that were launched outside the files.
          items:
            $ref: "#/components/schemas/AdminCampaign"
          type: array
        logWarnings:
          description: Likely mistakes that the recorded events show.
          items:
            $ref: "#/components/schemas/AdminWarning"
          type: array
        reactivates:
          description: The paused audiences that become active.
          items:
            type: string
          type: array
        recentEvents:
          description: How many recent events were checked, if some condition matched none.
          format: int64
          type: integer
        recreated:
          description: The added resources that lack the state of a deleted one.
          items:
            $ref: "#/components/schemas/ControlItem"
          type: array
        referred:
          description: Other definitions refer to the audiences in stops.
          type: boolean
        reloaded:
          description: The syncs whose next run is imported as a whole.
          items:
            $ref: "#/components/schemas/ControlItem"
          type: array
        revision:
          description: The newest revision of the definitions.
          format: int64
          minimum: 0
          type: integer
        spared:
          description: As YAML, the stored definitions that keepCampaigns spares.
          type: string
        stops:
          description: The audiences that the change pauses or deletes, if it does nothing else.
          items:
            type: string
          type: array
        takenPrefixes:
          description: The added entities whose prefix existing users have.
          items:
            $ref: "#/components/schemas/AdminTakenPrefix"
          type: array
        triggers:
          description: The triggers that skip the entries which the change causes.
          items:
            $ref: "#/components/schemas/ControlTrigger"
          type: array
        unpruned:
          description: The resources that prune leaves, because the files have none of their kind.
          items:
            $ref: "#/components/schemas/ControlItem"
          type: array
      required:
        - id
        - revision
        - items
      type: object
    AdminPlanRequest:
      additionalProperties: false
      properties:
        delete:
          description: "Instead of files: the keys of definitions, and resources as KIND/NAME."
          items:
            type: string
          type: array
        fields:
          description: List the changed fields.
          type: boolean
        files:
          additionalProperties:
            contentEncoding: base64
            type: string
          description: Definition files by name, in base64.
          type: object
        keepCampaigns:
          description: With prune, spare the campaigns that no pruning change has included, and what they need.
          type: boolean
        prune:
          description: Delete the definitions that the files lack, and likewise the resources of the kinds that they have.
          type: boolean
        since:
          description: The revision of an earlier plan.
          format: int64
          minimum: 0
          type: integer
      type: object
    AdminResult:
      additionalProperties: false
      properties:
        ahead:
          description: The change only pauses or deletes, and takes effect before a running backfill ends.
          type: boolean
        items:
          description: Everything that the request names or changes.
          items:
            $ref: "#/components/schemas/ControlItem"
          type: array
        joined:
          description: The added destinations that get the transitions of an earlier change, as KIND/NAME.
          items:
            type: string
          type: array
        revision:
          description: The newest revision of the definitions.
          format: int64
          minimum: 0
          type: integer
      required:
        - revision
        - items
      type: object
    AdminStoreRequest:
      additionalProperties: false
      properties:
        delete:
          description: "Instead of files: the keys of definitions, and resources as KIND/NAME."
          items:
            type: string
          type: array
        files:
          additionalProperties:
            contentEncoding: base64
            type: string
          description: Definition files by name, in base64.
          type: object
        keepCampaigns:
          description: With prune, spare the campaigns that no pruning change has included, and what they need.
          type: boolean
        plan:
          description: The id of the change's plan.
          type: string
        prune:
          description: Delete the definitions that the files lack, and likewise the resources of the kinds that they have.
          type: boolean
      required:
        - plan
      type: object
    AdminTakenPrefix:
      additionalProperties: false
      properties:
        entity:
          type: string
        example:
          type: string
      required:
        - entity
        - example
      type: object
    AdminWarning:
      additionalProperties: false
      properties:
        message:
          description: The problem alone.
          type: string
        note:
          description: It needs no change.
          type: boolean
        place:
          description: As FILE:LINE:COLUMN.
          type: string
        remedy:
          type: string
        text:
          description: With its place, excerpt and remedy.
          type: string
      required:
        - text
      type: object
    AllCounts:
      additionalProperties: false
      properties:
        audiences:
          additionalProperties:
            $ref: "#/components/schemas/AudienceCounts"
          type: object
        next:
          description: cursor to pass as after for the next page; absent on the last page
          type: string
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - audiences
      type: object
    ApplyRequest:
      additionalProperties: false
      properties:
        dryRun:
          type: boolean
        keepCampaigns:
          description: With prune, spare the campaigns that no pruning change has included, and what they need.
          type: boolean
        prune:
          description: Delete the definitions that the text lacks, and likewise the resources of the kinds that it has.
          type: boolean
        reservePrefixes:
          description: Declare an entity although existing users have its prefix. Otherwise that fails with in_use.
          type: boolean
        revision:
          description: Fail with conflict unless this is the newest revision.
          format: int64
          minimum: 0
          type: integer
        text:
          description: YAML or JSON documents, as in a definition file.
          examples:
            - "{audience: buyers, when: {event: Order Completed}}"
          minLength: 1
          type: string
        wait:
          description: Wait up to 10 s until the revision is active and its transitions are stored.
          type: boolean
      required:
        - text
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
    AuditList:
      additionalProperties: false
      properties:
        next:
          format: int64
          minimum: 0
          type: integer
        records:
          items:
            $ref: "#/components/schemas/ControlAuditRecord"
          type: array
      required:
        - records
      type: object
    AuthAccount:
      additionalProperties: false
      properties:
        created:
          format: date-time
          type: string
        name:
          type: string
        role:
          type: string
      required:
        - name
        - role
        - created
      type: object
    AuthToken:
      additionalProperties: false
      properties:
        created:
          format: date-time
          type: string
        expires:
          format: date-time
          type: string
        name:
          type: string
        scope:
          type: string
      required:
        - name
        - scope
        - created
      type: object
    BusFinding:
      additionalProperties: false
      properties:
        about:
          type: string
        check:
          type: string
        detail:
          type: string
        found:
          type: string
        remedy:
          type: string
        severity:
          enum:
            - ok
            - note
            - warning
            - error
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
          enum:
            - added
            - changed
            - removed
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
    ChangeProgress:
      additionalProperties: false
      properties:
        done:
          format: double
          type: number
        elapsed:
          format: int64
          type: integer
        live:
          type: boolean
        remaining:
          format: int64
          type: integer
        revision:
          format: int64
          minimum: 0
          type: integer
        stage:
          type: string
      required:
        - revision
        - stage
        - done
        - elapsed
      type: object
    ChangeResult:
      additionalProperties: false
      properties:
        active:
          description: Every partition has activated the revision. False unless wait was requested.
          type: boolean
        announcements:
          description: The future announcements that the change creates or affects.
          items:
            $ref: "#/components/schemas/ControlAnnouncement"
          type: array
        campaignHours:
          description: The affected campaigns whose channel has send_during, or loses it.
          items:
            $ref: "#/components/schemas/ControlCampaignHours"
          type: array
        changed:
          description: Something was changed. False after a dry run.
          type: boolean
        discardsHistory:
          description: The conditions whose history from before the retained log the change discards.
          items:
            $ref: "#/components/schemas/HistoryDiscard"
          type: array
        discardsImports:
          description: The conditions whose imported events the change discards.
          items:
            $ref: "#/components/schemas/HistoryLoss"
          type: array
        drops:
          description: The destinations that lose pending transitions or dead letters.
          items:
            $ref: "#/components/schemas/DestinationDrop"
          type: array
        endsMeasurements:
          description: The audiences whose holdout or goal is edited or deleted, which discards their lift results.
          items:
            type: string
          type: array
        findings:
          description: Likely mistakes.
          items:
            $ref: "#/components/schemas/Finding"
          type: array
        incomplete:
          description: The conditions of added and changed definitions whose history does not cover their window.
          items:
            $ref: "#/components/schemas/HistoryCondition"
          type: array
        items:
          items:
            $ref: "#/components/schemas/ControlItem"
          type: array
        revision:
          description: The newest revision of the definitions after the request.
          format: int64
          minimum: 0
          type: integer
      required:
        - revision
        - changed
        - active
        - items
        - findings
      type: object
    ChannelList:
      additionalProperties: false
      properties:
        channels:
          items:
            $ref: "#/components/schemas/DestinationChannelStatus"
          type: array
        next:
          description: The next page's after. Absent on the last page.
          type: string
      required:
        - channels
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
        change:
          $ref: "#/components/schemas/ChangeProgress"
        commit:
          type: string
        completeRevision:
          format: int64
          minimum: 0
          type: integer
        destinations:
          items:
            $ref: "#/components/schemas/DestinationStatus"
          type: array
        durableConsumers:
          format: int64
          type: integer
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
        level:
          format: int64
          type: integer
        liveRevision:
          format: int64
          minimum: 0
          type: integer
        maxLevel:
          format: int64
          type: integer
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
        syncs:
          items:
            $ref: "#/components/schemas/SyncsStatus"
          type: array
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
    ConsumerList:
      additionalProperties: false
      properties:
        consumers:
          items:
            $ref: "#/components/schemas/DestinationConsumer"
          type: array
        next:
          description: The next page's after. Absent on the last page.
          type: string
      required:
        - consumers
      type: object
    ControlActor:
      additionalProperties: false
      properties:
        kind:
          description: The kind of credential, such as account or token.
          type: string
        name:
          description: The account, token, operating system user or node. Empty if no credential was required.
          type: string
        via:
          enum:
            - cli
            - console
            - api
            - serve
            - nats
          type: string
      required:
        - name
        - via
      type: object
    ControlAddress:
      additionalProperties: false
      properties:
        audience:
          type: string
        carried:
          description: The name of the carried field.
          type: string
        destination:
          type: string
        field:
          description: The destination's field, such as map.profile.email.
          type: string
        required:
          description: An entry without an address is skipped.
          type: boolean
        untrusted:
          description: It reads events or context of any key, which trusted_only would prevent.
          type: boolean
      required:
        - destination
        - field
        - audience
        - carried
        - required
        - untrusted
      type: object
    ControlAddressIndex:
      additionalProperties: false
      properties:
        traits:
          description: Names or dotted paths of traits that hold an e-mail address or a phone number. None turns the index off.
          items:
            type: string
          maxItems: 4
          type: array
      required:
        - traits
      type: object
    ControlAnnouncement:
      additionalProperties: false
      properties:
        audience:
          type: string
        end:
          description: The first instant without members, in Unix milliseconds. Absent without an end.
          format: int64
          type: integer
        senders:
          description: The triggers that read the audience, or one that refers to it.
          items:
            $ref: "#/components/schemas/ControlSender"
          type: array
        start:
          description: In Unix milliseconds. Absent without a start.
          format: int64
          type: integer
        tz:
          description: The time zone in which the dates were written.
          examples:
            - Europe/Paris
          type: string
      required:
        - audience
        - senders
        - tz
      type: object
    ControlAuditRecord:
      additionalProperties: false
      properties:
        action:
          description: What was done, as OBJECT.VERB.
          examples:
            - definitions.apply
          type: string
        actor:
          $ref: "#/components/schemas/ControlActor"
        detail:
          description: A summary for people.
          type: string
        id:
          description: Increases with each record. There may be gaps.
          format: int64
          minimum: 0
          type: integer
        items:
          description: What changed; at most 100 are listed.
          items:
            $ref: "#/components/schemas/ControlItem"
          type: array
        omitted:
          description: How many more items changed.
          format: int64
          type: integer
        revision:
          description: The revision of the definitions that the change created.
          format: int64
          minimum: 0
          type: integer
        time:
          description: When the change began, by the NATS server's clock.
          format: date-time
          type: string
        unconfirmed:
          description: The change is still running, or was interrupted and may be stored wholly or in part.
          type: boolean
      required:
        - id
        - time
        - actor
        - action
      type: object
    ControlCampaignHours:
      additionalProperties: false
      properties:
        advice:
          description: With copy, make the audience's enter_during equal the channel's send_during. The other values say why not.
          enum:
            - copy
            - same
            - own
            - shared
            - entity
            - short
          type: string
        audience:
          type: string
        channel:
          type: string
        destination:
          type: string
      required:
        - channel
        - destination
        - audience
        - advice
      type: object
    ControlItem:
      additionalProperties: false
      properties:
        change:
          enum:
            - added
            - changed
            - removed
            - unchanged
          type: string
        kind:
          examples:
            - audience
          type: string
        name:
          type: string
        version:
          description: The version after the change; of a removed object, its last.
          format: int64
          minimum: 0
          type: integer
      required:
        - kind
        - name
      type: object
    ControlPlaceholderEdit:
      additionalProperties: false
      properties:
        add:
          items:
            type: string
          type: array
        remove:
          items:
            type: string
          type: array
        reset:
          description: Start from the default list.
          type: boolean
      type: object
    ControlSender:
      additionalProperties: false
      properties:
        capacity:
          description: About how many messages its rate and hours allow before max_age or the end. Absent without a limit.
          format: int64
          type: integer
        channel:
          type: string
        destination:
          type: string
        remedy:
          description: How to raise the capacity.
          type: string
      required:
        - destination
      type: object
    ControlTrigger:
      additionalProperties: false
      properties:
        audience:
          type: string
        destination:
          type: string
      required:
        - destination
        - audience
      type: object
    CreateKeyRequest:
      additionalProperties: false
      properties:
        background:
          description: "This server key's calls that open no session: events, identify or group. Needs level 23."
          items:
            type: string
          maxItems: 1000
          type: array
        consent:
          description: Consent categories that each event must grant.
          items:
            type: string
          maxItems: 1000
          type: array
        copyTimezone:
          description: Copy an identify call's context.timezone into the trait timezone. Needs level 23.
          type: boolean
        deduplicateBy:
          description: A property. A user's events that share their name and its value count once. Empty is none.
          examples:
            - order_id
          type: string
        dropCrawlers:
          type: boolean
        dropEchoes:
          description: Drop the calls that Usher's destinations have sent. Needs level 23.
          type: boolean
        name:
          maxLength: 64
          minLength: 1
          type: string
        origins:
          description: The pages that may use the key; none means all.
          examples:
            - - https://shop.example
          items:
            type: string
          maxItems: 1000
          type: array
        parseUserAgent:
          type: boolean
        public:
          description: The key may be embedded in web pages and apps.
          type: boolean
        rate:
          description: Events per second and gateway; 0 is unlimited.
          format: int64
          minimum: 0
          type: integer
        serverOnly:
          description: Track events that this public key may not send.
          items:
            type: string
          maxItems: 1000
          type: array
        serverOnlyTraits:
          description: Traits that this public key may not set. A final * matches any suffix.
          items:
            type: string
          maxItems: 1000
          type: array
      required:
        - name
      type: object
    CreateTokenRequest:
      additionalProperties: false
      properties:
        expiresIn:
          description: A duration. The token never expires if this is omitted.
          examples:
            - 90d
          minLength: 1
          type: string
        name:
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$
          type: string
        scope:
          enum:
            - lookup
            - read
            - edit
            - admin
          type: string
      required:
        - name
        - scope
      type: object
    CreatedKey:
      additionalProperties: false
      properties:
        background:
          description: "This server key's calls that open no session: events, identify or group. Needs level 23."
          items:
            type: string
          maxItems: 1000
          type: array
        consent:
          description: Consent categories that each event must grant.
          items:
            type: string
          maxItems: 1000
          type: array
        copyTimezone:
          description: Copy an identify call's context.timezone into the trait timezone. Needs level 23.
          type: boolean
        created:
          format: date-time
          type: string
        deduplicateBy:
          description: A property. A user's events that share their name and its value count once. Empty is none.
          examples:
            - order_id
          type: string
        dropCrawlers:
          type: boolean
        dropEchoes:
          description: Drop the calls that Usher's destinations have sent. Needs level 23.
          type: boolean
        key:
          type: string
        name:
          type: string
        notes:
          description: Side effects of the options that this request has set.
          items:
            type: string
          type: array
        origins:
          description: The pages that may use the key; none means all.
          examples:
            - - https://shop.example
          items:
            type: string
          maxItems: 1000
          type: array
        parseUserAgent:
          type: boolean
        public:
          type: boolean
        rate:
          description: Events per second and gateway; 0 is unlimited.
          format: int64
          minimum: 0
          type: integer
        secret:
          description: Signs visitor tokens.
          type: string
        serverOnly:
          description: Track events that this public key may not send.
          items:
            type: string
          maxItems: 1000
          type: array
        serverOnlyTraits:
          description: Traits that this public key may not set. A final * matches any suffix.
          items:
            type: string
          maxItems: 1000
          type: array
      required:
        - key
        - secret
        - name
        - public
        - created
      type: object
    CreatedToken:
      additionalProperties: false
      properties:
        created:
          format: date-time
          type: string
        expires:
          format: date-time
          type: string
        name:
          type: string
        scope:
          type: string
        secret:
          type: string
      required:
        - secret
        - name
        - scope
        - created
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
    DefinitionList:
      additionalProperties: false
      properties:
        definitions:
          items:
            $ref: "#/components/schemas/DefinitionSummary"
          type: array
        next:
          type: string
        revision:
          format: int64
          minimum: 0
          type: integer
      required:
        - revision
        - definitions
      type: object
    DefinitionSummary:
      additionalProperties: false
      properties:
        key:
          description: An audience's key, or KIND:NAME, such as attribute:NAME or entity:NAME.
          type: string
        kind:
          enum:
            - audience
            - attribute
            - entity
            - cap
            - consent
            - model
          type: string
        name:
          description: The display name.
          type: string
        schedule:
          $ref: "#/components/schemas/ScheduleStatus"
          description: The dates of an audience, within those of the one that it follows.
        scope:
          description: The entity to which an audience or attribute applies. Absent for users.
          type: string
        version:
          format: int64
          minimum: 0
          type: integer
      required:
        - key
        - kind
        - version
      type: object
    DeliveriesRequest:
      additionalProperties: false
      properties:
        keys:
          description: The user's key, and any ids that were merged into it.
          items:
            type: string
          maxItems: 40
          minItems: 1
          type: array
      required:
        - keys
      type: object
    DeliveryList:
      additionalProperties: false
      properties:
        deliveries:
          items:
            $ref: "#/components/schemas/DestinationDelivery"
          type: array
      required:
        - deliveries
      type: object
    DestinationActivity:
      additionalProperties: false
      properties:
        partial:
          description: Earlier outcomes are left out.
          type: boolean
        periods:
          description: At most 90, oldest first. The last one is still running.
          items:
            $ref: "#/components/schemas/DestinationPeriod"
          type: array
        recent:
          description: The 20 latest outcomes, newest first, without those whose transition is no longer stored.
          items:
            $ref: "#/components/schemas/DestinationDelivery"
          type: array
        step:
          description: "The length of a period in milliseconds: a minute, 10 minutes, an hour, 6 hours or a UTC day."
          format: int64
          type: integer
      required:
        - step
        - periods
        - recent
      type: object
    DestinationChannelStatus:
      additionalProperties: false
      properties:
        campaigns:
          description: The destinations that send on it.
          format: int64
          type: integer
        name:
          type: string
        paused:
          type: boolean
        pausedAt:
          format: date-time
          type: string
        pending:
          description: The sum of their pending transitions.
          format: int64
          minimum: 0
          type: integer
        waiting:
          description: The sum of their messages that wait for the sending hours.
          format: int64
          minimum: 0
          type: integer
      required:
        - name
        - paused
        - campaigns
        - pending
      type: object
    DestinationConsumer:
      additionalProperties: false
      properties:
        deadLetters:
          description: Dead letters that wait for a redrive.
          format: int64
          minimum: 0
          type: integer
        lagSeconds:
          description: The age of the oldest pending transition.
          format: double
          type: number
        name:
          description: Its name in NATS. The Go SDK's are NAME_AUDIENCE.
          type: string
        pending:
          description: Transitions that are not yet acknowledged or dead-lettered.
          format: int64
          minimum: 0
          type: integer
        stuck:
          description: It gets the same transitions again and again, and no others.
          type: boolean
      required:
        - name
        - pending
        - lagSeconds
        - deadLetters
      type: object
    DestinationDelivery:
      additionalProperties: false
      properties:
        at:
          description: The time of the transition.
          format: date-time
          type: string
        audience:
          type: string
        deferred:
          description: The message waited for its channel's hours before it was skipped.
          type: boolean
        destination:
          type: string
        dueAt:
          description: "For quiet_hours: when the hours begin."
          format: date-time
          type: string
        exit:
          $ref: "#/components/schemas/DestinationExit"
          description: "For the skip reason left: the exit that cancelled the trigger."
        hold:
          $ref: "#/components/schemas/IntakeHold"
          description: For a trigger's pending entry that a gap holds.
        key:
          type: string
        openUntil:
          description: "For a campaign's skipped entry that is still open: until when it is tried again."
          format: date-time
          type: string
        outcome:
          description: A failed delivery is a dead letter.
          enum:
            - pending
            - delivered
            - skipped
            - failed
          type: string
        ownerless:
          description: "For the skip reason no_address: the entry is that of an entity without an owner."
          type: boolean
        reason:
          description: The skip reason, or the error. A pending message that waits for its channel's hours has quiet_hours.
          type: string
        settledAt:
          description: When it was delivered, was skipped or failed.
          format: date-time
          type: string
        type:
          enum:
            - entered
            - exited
          type: string
        zone:
          description: "For quiet_hours: the IANA time zone in which the hours were read."
          type: string
      required:
        - destination
        - key
        - audience
        - type
        - at
        - outcome
      type: object
    DestinationDiscarded:
      additionalProperties: false
      properties:
        discarded:
          description: Dead letters that were removed without a request.
          format: int64
          type: integer
        left:
          description: Dead letters that were not reached, or that a redrive holds. They remain.
          format: int64
          type: integer
      required:
        - discarded
        - left
      type: object
    DestinationDrop:
      additionalProperties: false
      properties:
        deadLetters:
          description: Dead letters that no redrive will send.
          format: int64
          minimum: 0
          type: integer
        destination:
          type: string
        partial:
          description: Counting failed or took too long, so there may be more.
          type: boolean
        pending:
          description: Pending transitions that will not be sent.
          format: int64
          minimum: 0
          type: integer
        problem:
          description: The same as a sentence.
          type: string
        remedy:
          type: string
      required:
        - destination
        - pending
        - deadLetters
        - problem
        - remedy
      type: object
    DestinationExit:
      additionalProperties: false
      properties:
        at:
          format: date-time
          type: string
        cause:
          type: string
        event:
          description: The name of the event that caused it.
          type: string
      required:
        - at
        - cause
      type: object
    DestinationList:
      additionalProperties: false
      properties:
        destinations:
          items:
            $ref: "#/components/schemas/DestinationStatus"
          type: array
        next:
          description: The next page's after. Absent on the last page.
          type: string
      required:
        - destinations
      type: object
    DestinationPeriod:
      additionalProperties: false
      properties:
        at:
          description: Its start, in Unix milliseconds.
          format: int64
          type: integer
        delivered:
          format: int64
          type: integer
        failed:
          format: int64
          type: integer
        skipped:
          format: int64
          type: integer
      required:
        - at
        - delivered
        - skipped
        - failed
      type: object
    DestinationPreview:
      additionalProperties: false
      properties:
        examples:
          $ref: "#/components/schemas/ExampleValues"
          description: What an invented entry has unless the test gives another value.
        findings:
          description: Likely mistakes.
          items:
            $ref: "#/components/schemas/Finding"
          type: array
        request:
          $ref: "#/components/schemas/OutboundPreview"
        response:
          $ref: "#/components/schemas/DestinationTestResponse"
          description: Absent in a dry run.
      required:
        - findings
        - request
      type: object
    DestinationRedriven:
      additionalProperties: false
      properties:
        deferred:
          description: Dead letters that now wait for their channel's hours. They need no further redrive.
          format: int64
          type: integer
        failed:
          description: Dead letters that failed again. They remain.
          format: int64
          type: integer
        lastError:
          description: The latest failure.
          type: string
        running:
          description: Those of the untried that a group's workers are handling. Each is removed when its worker succeeds.
          format: int64
          type: integer
        sent:
          description: Dead letters that the destination accepted.
          format: int64
          type: integer
        skipped:
          additionalProperties:
            format: int64
            type: integer
          description: Dead letters that were dropped without a request, by reason.
          type: object
        untried:
          description: Dead letters that were not reached, or have no result yet. They remain.
          format: int64
          type: integer
      required:
        - sent
        - failed
        - untried
      type: object
    DestinationRowsWait:
      additionalProperties: false
      properties:
        advice:
          description: How to end the wait, in words.
          type: string
        columns:
          description: The columns that the trigger reads, and that none of the model's loads has brought.
          items:
            type: string
          type: array
        model:
          type: string
        reason:
          description: The cause in words. Do not match it.
          type: string
        staleSince:
          description: Set if it waits because the sync is stale.
          format: date-time
          type: string
        sync:
          description: The sync that loads the model. Absent if none does.
          type: string
      required:
        - model
        - reason
        - advice
      type: object
    DestinationStatus:
      additionalProperties: false
      properties:
        audience:
          description: Absent for all audiences.
          type: string
        awaits:
          $ref: "#/components/schemas/DestinationRowsWait"
          description: Set while a stored trigger sends nothing until a sync has loaded a model.
        channel:
          description: The channel that it sends through.
          type: string
        channelPaused:
          description: Its channel is paused.
          type: boolean
        deadLettered:
          description: Transitions that became dead letters.
          format: int64
          minimum: 0
          type: integer
        deadLetters:
          description: Dead letters that wait for a redrive.
          format: int64
          minimum: 0
          type: integer
        deferred:
          description: Messages that were put off until their channel's hours. They are not in pending, and later count as delivered, skipped or dead-lettered.
          format: int64
          minimum: 0
          type: integer
        delivered:
          description: Transitions that the destination accepted, without redrives. A crash of the node can lose the last 5 seconds of each count.
          format: int64
          minimum: 0
          type: integer
        failures:
          description: Failed requests, except 429 responses.
          format: int64
          minimum: 0
          type: integer
        follows:
          description: The audience from which a campaign was launched, and which its own audience follows.
          type: string
        gaps:
          description: Times that a user's transitions were dropped before the destination read them.
          format: int64
          minimum: 0
          type: integer
        hold:
          $ref: "#/components/schemas/IntakeHold"
          description: Set while a gap holds the oldest pending entry of a running trigger.
        kind:
          description: The nodes run a stored destination, and usher webhooks runs a webhook.
          enum:
            - stored
            - webhook
          type: string
        lagSeconds:
          description: The age of the oldest pending transition.
          format: double
          type: number
        lastError:
          description: The latest failure.
          type: string
        lastErrorAt:
          format: date-time
          type: string
        maxAgeSeconds:
          description: A stored trigger skips the entries that have waited longer.
          format: double
          type: number
        mode:
          type: string
        name:
          type: string
        noConsumer:
          description: It has no consumer, so pending and lagSeconds are unknown.
          type: boolean
        paused:
          description: The stored destination itself is paused, whether or not its channel is.
          type: boolean
        pending:
          description: Transitions that are not yet delivered, skipped or dead-lettered.
          format: int64
          minimum: 0
          type: integer
        problem:
          description: Why it is stopped or paused, or a setting without effect.
          type: string
        restored:
          description: A restore has paused it. Resume it, or skip a trigger's entries.
          type: boolean
        ruleRevision:
          description: A trigger sends nothing until this revision of the definitions is live.
          format: int64
          minimum: 0
          type: integer
        skipped:
          additionalProperties:
            format: int64
            minimum: 0
            type: integer
          description: Transitions that were not sent, by reason.
          type: object
        starting:
          description: It is stopped, but was changed or resumed so recently that a node may be about to run it.
          type: boolean
        state:
          enum:
            - running
            - throttled
            - outage
            - blocked
            - disabled
            - paused
            - stopped
          type: string
        suspendedBy:
          description: The followed audience that is paused or a shadow, so that the campaign sends nothing.
          type: string
        throttled:
          description: 429 responses.
          format: int64
          minimum: 0
          type: integer
        to:
          description: The preset of a stored destination.
          type: string
        waiting:
          description: A campaign's messages that wait for their sending hours, up to a minute ago.
          format: int64
          minimum: 0
          type: integer
        waitingUnknown:
          description: The waiting messages could not be counted.
          type: boolean
        waitingUntil:
          description: When the first of them is due, or was.
          format: date-time
          type: string
        workers:
          $ref: "#/components/schemas/DestinationWorkers"
          description: A group's workers at all nodes, up to a second ago. Absent unless a node has counted them.
      required:
        - name
        - kind
        - state
        - pending
        - lagSeconds
        - deadLetters
        - delivered
        - failures
        - throttled
        - deadLettered
        - gaps
      type: object
    DestinationTestOptions:
      additionalProperties: false
      properties:
        attributes:
          additionalProperties: {}
          description: The attributes of the invented entry's recipient, which formulas read as user. The others get examples, and null leaves one out.
          type: object
        audience:
          description: The transition's audience, for a destination of all audiences.
          pattern: ^[a-z0-9-]+$
          type: string
        data:
          description: An object with the carried values of the invented entry. The others get examples, and null leaves one out.
        dryRun:
          description: Only show the request.
          type: boolean
        key:
          description: "Send this user's or entity's latest transition, whatever the destination's mode. Default: an invented entry."
          type: string
        sendTo:
          description: "On a channel, one of its test addresses. Default: the first."
          type: string
      type: object
    DestinationTestResponse:
      additionalProperties: false
      properties:
        body:
          description: The first 4 KB, on one line.
          type: string
        error:
          type: string
        outcome:
          enum:
            - delivered
            - retry
            - throttled
            - blocked
            - rejected
            - gone
          type: string
        status:
          description: Absent if there was no response.
          format: int64
          type: integer
      required:
        - outcome
      type: object
    DestinationTestResult:
      additionalProperties: false
      properties:
        examples:
          $ref: "#/components/schemas/ExampleValues"
          description: What an invented entry has unless the test gives another value.
        request:
          $ref: "#/components/schemas/OutboundPreview"
        response:
          $ref: "#/components/schemas/DestinationTestResponse"
          description: Absent in a dry run.
      required:
        - request
      type: object
    DestinationWorkers:
      additionalProperties: false
      properties:
        busy:
          description: Those that hold one, and whose ack_wait has not passed.
          format: int64
          type: integer
        waiting:
          description: Those that have asked for a transition.
          format: int64
          type: integer
      required:
        - waiting
        - busy
      type: object
    Draft:
      additionalProperties: false
      properties:
        channel:
          type: string
        definitions:
          type: string
        movesOnly:
          type: boolean
        prune:
          type: boolean
        quick:
          type: boolean
      required:
        - definitions
      type: object
    EraseRequest:
      additionalProperties: false
      properties:
        byAddress:
          description: The keys are e-mail addresses or phone numbers. Erase the users to whom a server or a sync gave them.
          type: boolean
        keys:
          items:
            type: string
          maxItems: 1000
          minItems: 1
          type: array
        linked:
          description: Also erase the ids that were merged into these users. This reads every snapshot.
          type: boolean
        shared:
          description: "With byAddress: erase all users who share an address. Otherwise such an address is a conflict."
          type: boolean
      required:
        - keys
      type: object
    EraseResult:
      additionalProperties: false
      properties:
        erased:
          items:
            $ref: "#/components/schemas/ErasureResult"
          type: array
        moreSpared:
          description: There are more of them than are listed.
          type: boolean
        spared:
          description: Users who were not erased, because their address came through a public key and may be another person's. Check them, and erase them by key.
          items:
            type: string
          type: array
        unmatched:
          description: The addresses that no user has.
          items:
            type: string
          type: array
      required:
        - erased
      type: object
    ErasureResult:
      additionalProperties: false
      properties:
        entities:
          description: The owned entities that were erased with the id. A request with thousands may not name all.
          items:
            type: string
          type: array
        found:
          description: Something was stored under the id. It is on the erasure list either way.
          type: boolean
        key:
          type: string
        linked:
          description: The id was not named, but merged into one that was.
          type: boolean
        spared:
          description: The merged id's entities that stay, because a sign-in had given them to another user.
          items:
            type: string
          type: array
      required:
        - key
        - found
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
    ExampleValues:
      additionalProperties: false
      properties:
        attributes:
          additionalProperties: {}
          description: The recipient's attributes.
          type: object
        data:
          additionalProperties: {}
          description: The carried values.
          type: object
      type: object
    FindResponse:
      additionalProperties: false
      properties:
        results:
          description: One for each address, in the request's order.
          items:
            $ref: "#/components/schemas/AddressResult"
          type: array
      required:
        - results
      type: object
    Finding:
      additionalProperties: false
      properties:
        column:
          format: int64
          type: integer
        line:
          format: int64
          type: integer
        message:
          type: string
        nearest:
          description: The known word that an unknown one resembles.
          type: string
        remedy:
          type: string
        severity:
          enum:
            - error
            - warning
            - note
          type: string
      required:
        - severity
        - message
      type: object
    FunnelDay:
      additionalProperties: false
      properties:
        converted:
          description: The users whose first message was on this day, and who have converted.
          format: int64
          type: integer
        date:
          format: date
          type: string
        deliveries:
          description: The messages that a receiver accepted on this day.
          format: int64
          type: integer
        unrecorded:
          description: The outcomes of this day's entries that are lost or no longer kept.
          format: int64
          type: integer
      required:
        - date
        - deliveries
        - converted
        - unrecorded
      type: object
    FunnelReport:
      additionalProperties: false
      properties:
        audience:
          type: string
        convertedHeldOut:
          format: int64
          type: integer
        convertedTreated:
          description: Treated users who have converted, also if their goal window is open or nothing was delivered.
          format: int64
          type: integer
        days:
          description: "The overall deliveries and conversions by UTC day, oldest first: at most the last 90. Absent without a trigger."
          items:
            $ref: "#/components/schemas/FunnelDay"
          type: array
        destinations:
          description: The same users at each stored destination of the audience, by name.
          items:
            $ref: "#/components/schemas/FunnelStages"
          type: array
        entered:
          description: The held-out users, and those of all stages.
          format: int64
          type: integer
        from:
          description: The measurement's first enrollment, or else the oldest stored entry. Users who had exited before it, and erased ones, are left out.
          format: date-time
          type: string
        heldOut:
          format: int64
          type: integer
        lift:
          $ref: "#/components/schemas/MeasureReport"
          description: Absent without a holdout and a goal.
        mode:
          description: Trigger if the audience has one, because a mirror beside it sends no message. Absent without a destination.
          enum:
            - trigger
            - mirror
          type: string
        overall:
          $ref: "#/components/schemas/FunnelStages"
          description: Counts each user once, at the furthest stage that they reached at any destination of that mode.
        scope:
          description: The entity whose keys are counted in place of users.
          type: string
        to:
          description: Entries are counted up to this time. Held-out users and conversions are complete only up to the lift report's asOf.
          format: date-time
          type: string
      required:
        - audience
        - to
        - entered
        - heldOut
        - overall
        - destinations
        - convertedTreated
        - convertedHeldOut
      type: object
    FunnelStages:
      additionalProperties: false
      properties:
        converted:
          description: "Not a stage: the delivered users who have converted."
          format: int64
          type: integer
        delivered:
          format: int64
          type: integer
        deliveries:
          description: "Not a stage: the delivered entries, of which a user can have several."
          format: int64
          type: integer
        destination:
          type: string
        earlier:
          description: They entered before the destination was added, or there is none.
          format: int64
          type: integer
        failed:
          description: A dead letter that no redrive has delivered.
          format: int64
          type: integer
        noAddress:
          format: int64
          type: integer
        open:
          description: "Not a stage: the skipped users, and those without an address, whose entry is still tried again."
          format: int64
          type: integer
        pending:
          description: Not yet attempted, or waiting for a retry or for the channel's hours.
          format: int64
          type: integer
        quietHours:
          description: "Not a stage: the pending users whose message waits for the channel's hours."
          format: int64
          type: integer
        skipped:
          additionalProperties:
            format: int64
            type: integer
          description: By the reason of the latest skip, except no_address.
          type: object
        unrecorded:
          description: The outcome was lost in a crash, or it or the entry is no longer kept.
          format: int64
          type: integer
      required:
        - delivered
        - pending
        - failed
        - unrecorded
        - noAddress
        - skipped
        - earlier
        - open
        - quietHours
        - deliveries
        - converted
      type: object
    GatewayBatch:
      additionalProperties: true
      properties:
        batch:
          items:
            $ref: "#/components/schemas/GatewayEvent"
          type: array
        context:
          additionalProperties: {}
          type: object
        sentAt:
          description: The sender's clock, by which timestamps are corrected.
          format: date-time
          type: string
      required:
        - batch
      type: object
    GatewayError:
      additionalProperties: false
      properties:
        code:
          examples:
            - invalid_write_key
          type: string
        message:
          type: string
      required:
        - code
        - message
      type: object
    GatewayEvent:
      additionalProperties: true
      properties:
        anonymousId:
          type: string
        context:
          additionalProperties: {}
          type: object
        event:
          description: The name of a track event.
          type: string
        groupId:
          type: string
        messageId:
          description: Repeat it in a retry, so that the event is deduplicated.
          type: string
        name:
          description: The name of a page or screen.
          type: string
        previousId:
          description: The id that an alias merges into userId. Any call merges it if it equals anonymousId.
          type: string
        properties:
          additionalProperties: {}
          type: object
        timestamp:
          description: "Default: when the event is stored."
          format: date-time
          type: string
        traits:
          additionalProperties: {}
          type: object
        type:
          enum:
            - track
            - page
            - screen
            - identify
            - group
            - alias
          type: string
        userId:
          description: An event needs this or anonymousId.
          type: string
      type: object
    GatewayFlag:
      additionalProperties: false
      properties:
        errorCode:
          type: string
        errorDetails:
          type: string
        key:
          type: string
        metadata:
          additionalProperties: {}
          type: object
        reason:
          type: string
        value: {}
        variant:
          type: string
      type: object
    GatewayFlagContext:
      additionalProperties: true
      properties:
        targetingKey:
          description: An anonymous ID of at least 16 characters, or the user ID of usherToken.
          type: string
        usherToken:
          description: A visitor token that your backend signed.
          type: string
      required:
        - targetingKey
      type: object
    GatewayFlagRequest:
      additionalProperties: false
      properties:
        context:
          $ref: "#/components/schemas/GatewayFlagContext"
      required:
        - context
      type: object
    GatewayFlags:
      additionalProperties: false
      properties:
        flags:
          items:
            $ref: "#/components/schemas/GatewayFlag"
          type: array
      required:
        - flags
      type: object
    GatewayReceipt:
      additionalProperties: false
      properties:
        dropped:
          description: The first events that were dropped or lost traits, such as by an option of the write key.
          items:
            $ref: "#/components/schemas/GatewayRejection"
          type: array
        rejected:
          description: The first invalid events, identity merges and visitor tokens.
          items:
            $ref: "#/components/schemas/GatewayRejection"
          type: array
        success:
          type: boolean
      required:
        - success
      type: object
    GatewayRejection:
      additionalProperties: false
      properties:
        detail:
          type: string
        event:
          description: Its index in the batch.
          format: int64
          type: integer
        reason:
          type: string
      required:
        - event
        - reason
        - detail
      type: object
    GatewaySnowplowBatch:
      additionalProperties: true
      properties:
        data:
          description: Events in Snowplow's tracker protocol.
          items:
            additionalProperties:
              type: string
            type: object
          type: array
      required:
        - data
      type: object
    GatewayToken:
      additionalProperties: false
      properties:
        token:
          description: Valid for 24 hours.
          type: string
      required:
        - token
      type: object
    GatewayVisitor:
      additionalProperties: false
      properties:
        anonymousId:
          minLength: 16
          type: string
      required:
        - anonymousId
      type: object
    HistoryCondition:
      additionalProperties: false
      properties:
        admits:
          description: Missing events can put users into the audience.
          type: boolean
        complete:
          description: Its history covers its whole window.
          type: boolean
        completeAt:
          description: When time alone completes it. Absent if it is complete or counts a lifetime.
          format: date-time
          type: string
        condition:
          type: string
        events:
          description: The names of the events that it lacks before since.
          items:
            type: string
          type: array
        importRemedy:
          description: The remedy without the alternative of waiting until completeAt.
          type: string
        key:
          description: The audience, or attribute:NAME.
          type: string
        problem:
          type: string
        remedy:
          type: string
        scope:
          description: The entity whose events it counts. Absent for users.
          type: string
        since:
          description: It has counted every event from then on. Absent if it has counted all.
          format: date-time
          type: string
      required:
        - key
        - condition
        - complete
        - admits
      type: object
    HistoryDiscard:
      additionalProperties: false
      properties:
        id:
          description: Its key in the discards of an impact preview, which counts the users.
          type: string
        key:
          description: An audience, or attribute:NAME, that has the condition before the change.
          type: string
        problem:
          type: string
        remedy:
          type: string
      required:
        - id
        - key
        - problem
        - remedy
      type: object
    HistoryLoss:
      additionalProperties: false
      properties:
        key:
          description: An audience, or attribute:NAME, that has the condition before the change.
          type: string
        problem:
          type: string
        remedy:
          description: The imports to repeat.
          type: string
      required:
        - key
        - problem
        - remedy
      type: object
    HistoryResponse:
      additionalProperties: false
      properties:
        conditions:
          items:
            $ref: "#/components/schemas/HistoryCondition"
          type: array
        revision:
          format: int64
          minimum: 0
          type: integer
      required:
        - revision
        - conditions
      type: object
    IntakeHold:
      additionalProperties: false
      properties:
        forwarder:
          description: The silent forwarder, as STREAM/CONSUMER. Retiring it ends its hold.
          type: string
        open:
          description: The gap has not ended, and until is the latest end of the hold.
          type: boolean
        reason:
          description: For people. Do not match it.
          type: string
        until:
          format: date-time
          type: string
      required:
        - reason
        - until
      type: object
    JournalCatalog:
      additionalProperties: false
      properties:
        estimated:
          description: "only part of the events were read: counts are estimates, and rare names may be missing"
          type: boolean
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
        omitted:
          description: names that were left out because of a limit
          format: int64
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
        body:
          additionalProperties: true
          type: object
        duplicate:
          type: boolean
        ignored:
          type: string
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
        entity:
          description: the entity whose traits these updates set; empty for users
          type: string
        last:
          $ref: "#/components/schemas/JournalEvent"
        name:
          type: string
        people:
          format: int64
          type: integer
        properties:
          items:
            $ref: "#/components/schemas/JournalProperty"
          type: array
        sampled:
          description: events on which people and properties are based; they are estimates if this is less than count
          format: int64
          type: integer
        spellingOf:
          description: the most frequent spelling of the name, if that is another
          type: string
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
        spelled:
          description: the texts that were sent in several spellings, at most 8
          items:
            $ref: "#/components/schemas/JournalSpelled"
          type: array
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
    JournalSpelled:
      additionalProperties: false
      properties:
        count:
          description: how often any of them was sent; an estimate if the event's properties are
          format: int64
          minimum: 0
          type: integer
        spellings:
          items:
            type: string
          type: array
      required:
        - spellings
        - count
      type: object
    JournalTimeline:
      additionalProperties: false
      properties:
        changes:
          items:
            $ref: "#/components/schemas/Transition"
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
          items:
            $ref: "#/components/schemas/Transition"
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
    KeyDefaults:
      additionalProperties: false
      properties:
        public:
          $ref: "#/components/schemas/KeyOptions"
        server:
          $ref: "#/components/schemas/KeyOptions"
      required:
        - public
        - server
      type: object
    KeyList:
      additionalProperties: false
      properties:
        defaults:
          $ref: "#/components/schemas/KeyDefaults"
          description: The options of a new key, at the installation's level.
        keys:
          items:
            $ref: "#/components/schemas/WriteKey"
          type: array
        next:
          type: string
      required:
        - keys
        - defaults
      type: object
    KeyOptions:
      additionalProperties: false
      properties:
        background:
          description: "This server key's calls that open no session: events, identify or group. Needs level 23."
          items:
            type: string
          maxItems: 1000
          type: array
        consent:
          description: Consent categories that each event must grant.
          items:
            type: string
          maxItems: 1000
          type: array
        copyTimezone:
          description: Copy an identify call's context.timezone into the trait timezone. Needs level 23.
          type: boolean
        deduplicateBy:
          description: A property. A user's events that share their name and its value count once. Empty is none.
          examples:
            - order_id
          type: string
        dropCrawlers:
          type: boolean
        dropEchoes:
          description: Drop the calls that Usher's destinations have sent. Needs level 23.
          type: boolean
        origins:
          description: The pages that may use the key; none means all.
          examples:
            - - https://shop.example
          items:
            type: string
          maxItems: 1000
          type: array
        parseUserAgent:
          type: boolean
        rate:
          description: Events per second and gateway; 0 is unlimited.
          format: int64
          minimum: 0
          type: integer
        serverOnly:
          description: Track events that this public key may not send.
          items:
            type: string
          maxItems: 1000
          type: array
        serverOnlyTraits:
          description: Traits that this public key may not set. A final * matches any suffix.
          items:
            type: string
          maxItems: 1000
          type: array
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
    LiftLine:
      additionalProperties: false
      properties:
        error:
          type: string
        progress:
          $ref: "#/components/schemas/MeasureProgress"
        report:
          $ref: "#/components/schemas/MeasureReport"
      type: object
    LiftResult:
      additionalProperties: false
      properties:
        lifted:
          description: The keys that were blocked.
          items:
            type: string
          type: array
      required:
        - lifted
      type: object
    ListedSecret:
      additionalProperties: false
      properties:
        by:
          type: string
        hosts:
          description: The only hosts that receive it.
          items:
            type: string
          type: array
        keyId:
          description: Identifies the key that encrypted it.
          type: string
        name:
          type: string
        problem:
          description: Why the responding node cannot decrypt it.
          type: string
        type:
          description: "destination, or the type of a sync's connection: postgres, mysql, snowflake or s3."
          type: string
        updated:
          format: date-time
          type: string
        usedBy:
          description: The resources that refer to it, as KIND/NAME.
          items:
            type: string
          type: array
      required:
        - usedBy
        - name
        - type
        - hosts
        - keyId
        - updated
      type: object
    ListsBadRow:
      additionalProperties: false
      properties:
        problem:
          type: string
        row:
          description: From 1. In CSV the header is row 1, and blank lines are not counted.
          format: int64
          type: integer
        value:
          description: The start of its ID.
          type: string
      required:
        - row
        - problem
      type: object
    ListsRequest:
      additionalProperties: false
      properties:
        byAddress:
          description: The text has e-mail addresses or phone numbers. The members are the users to whom a server or a sync gave them, or whose ID they are. A channel that excludes the list skips the addresses under any ID.
          type: boolean
        column:
          description: The CSV column with the user IDs.
          type: string
        dryRun:
          description: Only check the text and count.
          type: boolean
        entity:
          description: "The entity whose IDs or keys the text has. Default: unchanged, or users."
          type: string
        name:
          description: "The display name. Default: unchanged."
          type: string
        text:
          description: One user ID on each line, an audience's CSV export, or CSV with a header row if column is given. At most 100,000 IDs.
          minLength: 1
          type: string
        version:
          description: Fail with conflict unless the audience has this version; 0 means that it must not exist.
          format: int64
          minimum: 0
          type: integer
      required:
        - text
      type: object
    ListsResult:
      additionalProperties: false
      properties:
        added:
          description: IDs that were not members.
          format: int64
          type: integer
        addresses:
          description: Distinct addresses of an upload by address.
          format: int64
          type: integer
        bad:
          description: Rows that were left out.
          format: int64
          type: integer
        badRows:
          description: The first 100 of them.
          items:
            $ref: "#/components/schemas/ListsBadRow"
          type: array
        checked:
          description: "Usable IDs that were looked up: all, or 1,000 evenly spaced ones. 0 if the look-up failed."
          format: int64
          type: integer
        duplicates:
          description: Rows that repeat an ID.
          format: int64
          type: integer
        erased:
          description: Bad rows that name an erased user, who cannot be listed.
          format: int64
          type: integer
        ids:
          description: Distinct usable IDs.
          format: int64
          type: integer
        known:
          description: Checked IDs of existing users. Being on a list does not count.
          format: int64
          type: integer
        removed:
          description: Members that the upload lacks.
          format: int64
          type: integer
        replaces:
          description: The list existed before.
          type: boolean
        sample:
          description: The first of them.
          items:
            type: string
          type: array
        triggers:
          description: The trigger destinations that the upload fires. Each also has a warning.
          items:
            $ref: "#/components/schemas/ListsTrigger"
          type: array
        unknown:
          description: The first of the other checked IDs. They are listed all the same.
          items:
            type: string
          type: array
        unmatched:
          description: Rows with an address that no user has. It is listed all the same.
          format: int64
          type: integer
        warnings:
          items:
            type: string
          type: array
      required:
        - ids
        - sample
        - duplicates
        - bad
        - badRows
        - erased
        - checked
        - known
        - replaces
        - added
        - removed
      type: object
    ListsTrigger:
      additionalProperties: false
      properties:
        audience:
          type: string
        destination:
          type: string
        messages:
          description: How many messages the upload causes at most.
          format: int64
          type: integer
      required:
        - destination
        - audience
        - messages
      type: object
    MeasureArm:
      additionalProperties: false
      properties:
        closed:
          description: Users whose goal window has closed. The other figures cover only these.
          format: int64
          type: integer
        converted:
          format: int64
          type: integer
        enrolled:
          format: int64
          type: integer
        rate:
          description: From 0 to 1.
          format: double
          type: number
        rateHigh:
          format: double
          type: number
        rateLow:
          description: The lower bound of the rate's 95% Wilson interval.
          format: double
          type: number
        revenue:
          format: double
          type: number
        revenuePerPerson:
          format: double
          type: number
      required:
        - enrolled
        - closed
        - converted
        - rate
        - rateLow
        - rateHigh
        - revenue
        - revenuePerPerson
      type: object
    MeasureDelivery:
      additionalProperties: false
      properties:
        delivered:
          description: Treated users with a delivery before their goal window closed.
          format: int64
          type: integer
        missed:
          description: Treated users whose entries preceded the destination, were skipped, failed or were not delivered in time.
          format: int64
          type: integer
        mode:
          description: "The destinations that count: the triggers or, without any, the mirrors."
          enum:
            - trigger
            - mirror
          type: string
      required:
        - mode
        - delivered
        - missed
      type: object
    MeasureExclusion:
      additionalProperties: false
      properties:
        assumed:
          description: Those of them whom an edit, an import or an upload added to the audience after their enrollment.
          format: int64
          type: integer
        audience:
          type: string
        heldOut:
          format: int64
          type: integer
        later:
          description: Users who joined it after their enrollment in another way. They stay in the report.
          format: int64
          type: integer
        treated:
          format: int64
          type: integer
      required:
        - audience
        - treated
        - heldOut
        - assumed
        - later
      type: object
    MeasureGoal:
      additionalProperties: false
      properties:
        event:
          description: The goal's events, in words.
          type: string
        formula:
          description: The formula that gives the revenue, in place of sum.
          type: string
        sum:
          description: The property that is revenue.
          type: string
        withinMs:
          format: int64
          type: integer
      required:
        - event
        - withinMs
      type: object
    MeasureInterval:
      additionalProperties: false
      properties:
        estimate:
          format: double
          type: number
        high:
          format: double
          type: number
        low:
          format: double
          type: number
      required:
        - estimate
        - low
        - high
      type: object
    MeasureProgress:
      additionalProperties: false
      properties:
        scanned:
          format: int64
          minimum: 0
          type: integer
        total:
          description: An estimate, never below scanned.
          format: int64
          minimum: 0
          type: integer
      required:
        - scanned
        - total
      type: object
    MeasureReport:
      additionalProperties: false
      properties:
        asOf:
          description: Every message ingested before this time is included.
          format: date-time
          type: string
        audience:
          type: string
        delivery:
          $ref: "#/components/schemas/MeasureDelivery"
          description: Absent without a stored destination, or with more entries than a funnel reads.
        diluted:
          description: "The comparison includes treated users who got nothing: delivery.missed or, without delivery, unreached."
          type: boolean
        excluded:
          $ref: "#/components/schemas/MeasureExclusion"
          description: The users whom the request left out of all figures.
        formulaFailures:
          description: Conversions, also in open windows, for which the goal's formula gave no amount. The revenue lacks them.
          format: int64
          type: integer
        goal:
          $ref: "#/components/schemas/MeasureGoal"
        heldOut:
          $ref: "#/components/schemas/MeasureArm"
        holdoutPercent:
          description: 0 without a holdout.
          format: double
          type: number
        mixed:
          description: Enrolled users whose merged ids were in both groups. Each counts in the group of its first enrollment.
          format: int64
          type: integer
        rateDifference:
          $ref: "#/components/schemas/MeasureInterval"
          description: Treated minus held out, with the 95% Newcombe interval.
        reached:
          description: Treated users who entered in a way that a trigger sends, before their goal window closed. For what was sent, see delivery.
          format: int64
          type: integer
        revenueDifference:
          $ref: "#/components/schemas/MeasureInterval"
          description: Revenue per user, treated minus held out, with the 95% normal interval. Absent until each group has 10 conversions.
        scope:
          description: The entity whose keys are enrolled and counted in place of users.
          type: string
        started:
          description: The first enrollment.
          format: date-time
          type: string
        summary:
          description: The result in one sentence, and one more for each reason to doubt it.
          type: string
        treated:
          $ref: "#/components/schemas/MeasureArm"
        unreached:
          description: Treated users who were members already, or entered by an edit or an import. Those enrolled before this was recorded are in neither count.
          format: int64
          type: integer
        unreadable:
          description: Damaged snapshots, whose users are left out.
          format: int64
          type: integer
        verdict:
          enum:
            - too_early
            - higher
            - lower
            - inconclusive
            - no_holdout
            - no_goal
          type: string
      required:
        - audience
        - holdoutPercent
        - asOf
        - treated
        - heldOut
        - reached
        - unreached
        - mixed
        - unreadable
        - verdict
        - summary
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
        diskFreeBytes:
          format: int64
          minimum: 0
          type: integer
        diskUsedBytes:
          format: int64
          minimum: 0
          type: integer
        evaluation:
          format: int64
          type: integer
        id:
          type: string
        indexMemoryBytes:
          format: int64
          type: integer
        lastHandOver:
          $ref: "#/components/schemas/ActorsHandOver"
        leased:
          type: boolean
        leaving:
          type: boolean
        maxLevel:
          format: int64
          type: integer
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
        imported:
          type: boolean
        shadow:
          type: boolean
        type:
          enum:
            - entered
            - exited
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
        identified:
          description: "only in public profiles: the key is a user ID"
          type: boolean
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
        nearMiss:
          $ref: "#/components/schemas/MembershipNearMiss"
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
        unknown:
          type: string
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
        unknown:
          items:
            type: string
          type: array
        unknownFields:
          additionalProperties:
            type: string
          type: object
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
        cap:
          type: string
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
    MembershipNearMiss:
      additionalProperties: false
      properties:
        event:
          $ref: "#/components/schemas/MembershipExplainedEvent"
        filter:
          type: string
        found:
          type: string
        hint:
          type: string
      required:
        - event
        - filter
        - found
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
        identified:
          description: "only in public profiles: the key is a user ID"
          type: boolean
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
        warnings:
          description: Parts of the request that were ignored.
          items:
            $ref: "#/components/schemas/Warning"
          type: array
      required:
        - memberships
        - key
        - attributes
        - position
        - at
        - expiresAt
      type: object
    MembershipReason:
      additionalProperties: false
      properties:
        condition:
          type: string
        decisive:
          type: boolean
        inexact:
          type: boolean
        needs:
          type: string
        negated:
          type: boolean
        observed: {}
        "true":
          type: boolean
      required:
        - condition
        - observed
        - needs
        - "true"
      type: object
    MembershipWireEvent:
      additionalProperties: false
      properties:
        messageId:
          type: string
        name:
          type: string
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
        then:
          additionalProperties: true
          type: object
      required:
        - then
        - member
        - changes
      type: object
    ModelDetail:
      additionalProperties: false
      properties:
        bytes:
          description: The size of the ids and the rows.
          format: int64
          type: integer
        columns:
          description: All that loads have brought, also those that no row has any more.
          items:
            type: string
          type: array
        ids:
          description: The paths at which events name a row.
          items:
            type: string
          type: array
        loadedAt:
          description: When a load last changed the rows. Absent before the first.
          format: date-time
          type: string
        matches:
          description: For each id path that recent events have. It may be a minute old.
          items:
            $ref: "#/components/schemas/ModelsIDMatch"
          type: array
        name:
          type: string
        properties:
          description: The values of each column.
          items:
            $ref: "#/components/schemas/JournalProperty"
          type: array
        rows:
          format: int64
          type: integer
        sampled:
          description: The rows on which properties is based.
          format: int64
          type: integer
        sync:
          description: The stored sync that loads it.
          type: string
      required:
        - sampled
        - properties
        - matches
        - name
        - ids
        - columns
        - rows
        - bytes
      type: object
    ModelsIDMatch:
      additionalProperties: false
      properties:
        eventNames:
          description: The names of those events, the most frequent first.
          items:
            type: string
          type: array
        events:
          description: The sampled events that have an id there.
          format: int64
          type: integer
        example:
          description: An id that finds no row.
          type: string
        path:
          type: string
        rowExample:
          description: "The id of a row: one that resembles the example, if there is one."
          type: string
        unmatched:
          description: Those of them with an id that finds no row.
          format: int64
          type: integer
      required:
        - path
        - events
        - unmatched
        - eventNames
      type: object
    ModelsList:
      additionalProperties: false
      properties:
        models:
          items:
            $ref: "#/components/schemas/ModelsStatus"
          type: array
      required:
        - models
      type: object
    ModelsRow:
      additionalProperties: false
      properties:
        id:
          type: string
        model:
          type: string
        row:
          additionalProperties: {}
          description: Its cells by column. An empty cell is absent.
          type: object
      required:
        - model
        - id
        - row
      type: object
    ModelsStatus:
      additionalProperties: false
      properties:
        bytes:
          description: The size of the ids and the rows.
          format: int64
          type: integer
        columns:
          description: All that loads have brought, also those that no row has any more.
          items:
            type: string
          type: array
        ids:
          description: The paths at which events name a row.
          items:
            type: string
          type: array
        loadedAt:
          description: When a load last changed the rows. Absent before the first.
          format: date-time
          type: string
        name:
          type: string
        rows:
          format: int64
          type: integer
        sync:
          description: The stored sync that loads it.
          type: string
      required:
        - name
        - ids
        - columns
        - rows
        - bytes
      type: object
    OutboundPreview:
      additionalProperties: false
      properties:
        body:
          type: string
        headers:
          additionalProperties:
            type: string
          type: object
        method:
          type: string
        url:
          type: string
      required:
        - method
        - url
        - headers
        - body
      type: object
    OwnedPartition:
      additionalProperties: false
      properties:
        activations:
          format: int64
          minimum: 0
          type: integer
        applying:
          format: int64
          minimum: 0
          type: integer
        cause:
          type: string
        change:
          $ref: "#/components/schemas/ActorsChangeStatus"
        checkpoint:
          format: int64
          minimum: 0
          type: integer
        checkpointAge:
          format: int64
          type: integer
        copies:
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
        emptied:
          type: boolean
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
        inexact:
          items:
            type: string
          type: array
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
        stopped:
          format: int64
          minimum: 0
          type: integer
        stopping:
          type: boolean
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
        uncopied:
          format: int64
          minimum: 0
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
        - copies
        - uncopied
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
    PlaceholderList:
      additionalProperties: false
      properties:
        default:
          type: boolean
        ids:
          items:
            type: string
          type: array
      required:
        - ids
        - default
      type: object
    PreviewDestinationRequest:
      additionalProperties: false
      properties:
        attributes:
          additionalProperties: {}
          description: The attributes of the invented entry's recipient, likewise.
          type: object
        data:
          description: An object with the carried values of the invented entry. The others get examples, and null leaves one out.
        key:
          description: "Use this user's latest transition. Default: an invented entry."
          type: string
        sendTo:
          description: Also send the request, to this test address of the destination's channel.
          type: string
        text:
          description: One destination, as YAML or JSON, and any definitions that it needs.
          minLength: 1
          type: string
      required:
        - text
      type: object
    PutAccountRequest:
      additionalProperties: false
      properties:
        password:
          description: At most 72 bytes. Generated if omitted.
          maxLength: 72
          minLength: 12
          type: string
        role:
          enum:
            - reader
            - editor
            - admin
          type: string
      required:
        - role
      type: object
    PutResourceRequest:
      additionalProperties: false
      properties:
        dryRun:
          type: boolean
        text:
          description: One YAML or JSON document, whose kind and name are those of the path.
          minLength: 1
          type: string
        version:
          description: Fail with conflict unless the resource has this version; 0 means that it must not exist.
          format: int64
          minimum: 0
          type: integer
      required:
        - text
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
        unloaded:
          items:
            $ref: "#/components/schemas/RecordedUnloaded"
          type: array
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
    RecordedDiscarded:
      additionalProperties: false
      properties:
        atMost:
          type: boolean
        users:
          format: int64
          type: integer
        waits:
          format: int64
          type: integer
      required:
        - users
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
        discards:
          additionalProperties:
            $ref: "#/components/schemas/RecordedDiscarded"
          type: object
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
        missing:
          items:
            $ref: "#/components/schemas/RecordedMissing"
          type: array
        of:
          format: int64
          type: integer
        partial:
          type: boolean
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
        recipients:
          items:
            $ref: "#/components/schemas/RecordedRecipients"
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
        unloaded:
          items:
            $ref: "#/components/schemas/RecordedUnloaded"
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
        sends:
          $ref: "#/components/schemas/RecordedSends"
        unknown:
          items:
            $ref: "#/components/schemas/RecordedUnknown"
          type: array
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
    RecordedMissing:
      additionalProperties: false
      properties:
        audience:
          type: string
        field:
          type: string
        members:
          format: int64
          type: integer
        public:
          format: int64
          type: integer
      required:
        - audience
        - field
        - members
        - public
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
        delayed:
          format: int64
          type: integer
        enter:
          format: int64
          type: integer
        leave:
          format: int64
          type: integer
        members:
          format: int64
          type: integer
        return:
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
    RecordedRecipients:
      additionalProperties: false
      properties:
        audience:
          type: string
        awaitHours:
          description: "How many would enter now but for enter_during: the draft's, or that of an audience that it reads."
          format: int64
          type: integer
        people:
          format: int64
          type: integer
        withoutZone:
          format: int64
          type: integer
        zone:
          type: string
      required:
        - audience
        - people
      type: object
    RecordedSends:
      additionalProperties: false
      properties:
        limited:
          description: further entries, which the channel's limit would have skipped
          format: int64
          type: integer
        messages:
          format: int64
          type: integer
        most:
          description: the most messages for one recipient
          format: int64
          type: integer
        recipients:
          format: int64
          type: integer
        repeated:
          description: recipients of two messages within 30 minutes
          format: int64
          type: integer
      required:
        - messages
        - recipients
        - most
        - limited
        - repeated
      type: object
    RecordedUnknown:
      additionalProperties: false
      properties:
        condition:
          type: string
        reason:
          type: string
        users:
          format: int64
          type: integer
      required:
        - condition
        - reason
        - users
      type: object
    RecordedUnloaded:
      additionalProperties: false
      properties:
        audience:
          type: string
        columns:
          items:
            type: string
          type: array
        model:
          type: string
      required:
        - audience
        - model
      type: object
    Resource:
      additionalProperties: false
      properties:
        by:
          type: string
        created:
          format: date-time
          type: string
        kind:
          type: string
        name:
          type: string
        spec:
          additionalProperties: true
          description: The document in canonical form.
          type: object
        text:
          description: As it was written, with comments; the canonical form if that was not kept.
          type: string
        updated:
          format: date-time
          type: string
        version:
          format: int64
          minimum: 0
          type: integer
      required:
        - kind
        - name
        - version
        - spec
        - text
        - created
        - updated
      type: object
    ResourceList:
      additionalProperties: false
      properties:
        next:
          type: string
        resources:
          items:
            $ref: "#/components/schemas/Resource"
          type: array
      required:
        - resources
      type: object
    RulesEnrollment:
      additionalProperties: false
      properties:
        at:
          format: int64
          type: integer
        converted:
          type: boolean
        formulaFailures:
          format: int64
          type: integer
        heldOut:
          type: boolean
        mixed:
          type: boolean
        reached:
          type: boolean
        revenue:
          format: double
          type: number
        unreached:
          type: boolean
      required:
        - at
        - heldOut
        - converted
        - revenue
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
    ScheduleStatus:
      additionalProperties: false
      properties:
        announce:
          type: boolean
        end:
          description: The first instant without members, in Unix milliseconds. Absent without an end.
          format: int64
          type: integer
        missedStart:
          description: The announcement was not active everywhere at its start. Only a request for one definition reports it.
          type: boolean
        start:
          description: In Unix milliseconds. Absent without a start.
          format: int64
          type: integer
        state:
          enum:
            - scheduled
            - running
            - ended
          type: string
        tz:
          description: The time zone in which the dates were written.
          examples:
            - Europe/Paris
          type: string
      required:
        - state
        - tz
      type: object
    SecretInfo:
      additionalProperties: false
      properties:
        by:
          type: string
        hosts:
          description: The only hosts that receive it.
          items:
            type: string
          type: array
        keyId:
          description: Identifies the key that encrypted it.
          type: string
        name:
          type: string
        type:
          description: "destination, or the type of a sync's connection: postgres, mysql, snowflake or s3."
          type: string
        updated:
          format: date-time
          type: string
      required:
        - name
        - type
        - hosts
        - keyId
        - updated
      type: object
    SecretList:
      additionalProperties: false
      properties:
        next:
          type: string
        secrets:
          items:
            $ref: "#/components/schemas/ListedSecret"
          type: array
      required:
        - secrets
      type: object
    SecretRequest:
      additionalProperties: false
      properties:
        connection:
          description: The value is a database or S3 URL for syncs. It names its own host.
          type: boolean
        hosts:
          description: "The hosts to which destinations may send it: HOST, HOST:PORT or http://HOST:PORT."
          items:
            type: string
          type: array
        value:
          description: At most 64 KB. Surrounding white space is dropped.
          minLength: 1
          type: string
      required:
        - value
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
    SizesHistory:
      additionalProperties: false
      properties:
        audience:
          type: string
        before:
          description: members before the first period
          format: int64
          minimum: 0
          type: integer
        partial:
          description: transitions may be missing, because more audiences have had members than are recorded
          type: boolean
        points:
          description: oldest first; the last period is still running
          items:
            $ref: "#/components/schemas/SizesPoint"
          type: array
        step:
          description: "length of a period in milliseconds: an hour for up to 7 days, else a UTC day"
          format: int64
          type: integer
        total:
          $ref: "#/components/schemas/SizesMoves"
          description: sum over the points
      required:
        - audience
        - step
        - before
        - points
        - total
      type: object
    SizesMoves:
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
        timed:
          description: exits that were caused by time alone
          format: int64
          minimum: 0
          type: integer
      required:
        - entered
        - exited
        - timed
      type: object
    SizesPoint:
      additionalProperties: false
      properties:
        at:
          description: start of the period, in Unix milliseconds
          format: int64
          type: integer
        entered:
          format: int64
          minimum: 0
          type: integer
        exited:
          format: int64
          minimum: 0
          type: integer
        size:
          description: members at the end of the period
          format: int64
          minimum: 0
          type: integer
        timed:
          description: exits that were caused by time alone
          format: int64
          minimum: 0
          type: integer
      required:
        - at
        - size
        - entered
        - exited
        - timed
      type: object
    StoredAccount:
      additionalProperties: false
      properties:
        created:
          format: date-time
          type: string
        name:
          type: string
        password:
          description: The generated password, which cannot be read again.
          type: string
        role:
          type: string
      required:
        - name
        - role
        - created
      type: object
    StoredDefinition:
      additionalProperties: false
      properties:
        definition:
          additionalProperties: true
          description: The canonical form, which audience.schema.json describes.
          type: object
        key:
          type: string
        revision:
          description: The newest revision of all definitions.
          format: int64
          minimum: 0
          type: integer
        schedule:
          $ref: "#/components/schemas/ScheduleStatus"
          description: The dates of an audience, within those of the one that it follows.
        text:
          description: As it was written, with comments; generated YAML if that was not kept.
          type: string
        version:
          format: int64
          minimum: 0
          type: integer
      required:
        - key
        - version
        - revision
        - text
        - definition
      type: object
    SuppressRecord:
      additionalProperties: false
      properties:
        blockedAt:
          description: No channel has sent to it since.
          format: date-time
          type: string
        lists:
          description: The uploaded lists that have it.
          items:
            type: string
          type: array
        messages:
          additionalProperties:
            format: int64
            type: integer
          description: By channel, the messages that count towards its limit.
          type: object
        optOuts:
          additionalProperties:
            format: date-time
            type: string
          description: The latest opt-out of each consent. An ID with a later grant still gets messages.
          type: object
      type: object
    SuppressRequest:
      additionalProperties: false
      properties:
        addresses:
          description: E-mail addresses or phone numbers.
          items:
            type: string
          type: array
        at:
          description: "When they opted out, in RFC 3339 or Unix time. A later renewal stays. Default: now."
          type: string
        clear:
          description: Lift the block, or with consent that opt-out. It needs the scope admin.
          type: boolean
        column:
          description: The CSV column with the addresses.
          type: string
        consent:
          description: "Opt out of this declared consent. Default: block on every channel."
          type: string
        dryRun:
          description: Only check and count the addresses.
          type: boolean
        text:
          description: "More of them: one on each line, or CSV with a header row if column is given. At most 100,000 in all."
          type: string
        timeColumn:
          description: The CSV column with each row's own time.
          type: string
      type: object
    SuppressResult:
      additionalProperties: false
      properties:
        addresses:
          description: Distinct addresses.
          format: int64
          type: integer
        warnings:
          items:
            type: string
          type: array
      required:
        - addresses
      type: object
    SuppressionSearch:
      additionalProperties: false
      properties:
        addresses:
          description: E-mail addresses or phone numbers.
          items:
            type: string
          maxItems: 500
          minItems: 1
          type: array
      required:
        - addresses
      type: object
    SyncList:
      additionalProperties: false
      properties:
        next:
          description: The next page's after. Absent on the last page.
          type: string
        syncs:
          items:
            $ref: "#/components/schemas/SyncsStatus"
          type: array
      required:
        - syncs
      type: object
    SyncSourceList:
      additionalProperties: false
      properties:
        sources:
          items:
            $ref: "#/components/schemas/SyncsSource"
          type: array
      required:
        - sources
      type: object
    SyncsPreview:
      additionalProperties: false
      properties:
        columns:
          description: The names of the traits.
          items:
            type: string
          type: array
        more:
          description: The table has further rows.
          type: boolean
        rows:
          items:
            $ref: "#/components/schemas/SyncsPreviewRow"
          type: array
        warnings:
          items:
            type: string
          type: array
      required:
        - columns
        - rows
        - more
        - warnings
      type: object
    SyncsPreviewRequest:
      additionalProperties: false
      properties:
        limit:
          description: "Default: 10."
          format: int64
          maximum: 100
          minimum: 1
          type: integer
        name:
          description: A stored sync.
          type: string
        text:
          description: In place of name, a YAML or JSON document. It may lack the key.
          maxLength: 65536
          type: string
      type: object
    SyncsPreviewRow:
      additionalProperties: false
      properties:
        error:
          description: Why the row would be skipped.
          type: string
        key:
          type: string
        traits:
          additionalProperties: {}
          type: object
      required:
        - key
        - traits
      type: object
    SyncsRun:
      additionalProperties: false
      properties:
        bad:
          description: Unusable rows and users. The node logs the first ones.
          format: int64
          type: integer
        code:
          enum:
            - source_changed
            - bad_rows
            - source_unknown
            - not_sent
            - failed
          type: string
        error:
          type: string
        imported:
          description: "Updates that fire no trigger: those of a first run, a new column, an edit or a resend."
          format: int64
          type: integer
        massChange:
          description: The run was held for a change that would fire many triggers, so announce applies.
          type: boolean
        mode:
          enum:
            - full
            - incremental
          type: string
        model:
          description: The model that the run loads. The counts are then of its rows.
          type: string
        node:
          type: string
        orphans:
          description: Keys of a list that have no row in the main table.
          format: int64
          type: integer
        people:
          description: Users with a row in the main table, or the usable rows of a model.
          format: int64
          type: integer
        removed:
          description: Users whose traits were unset because their row is gone, or the rows that a model lost.
          format: int64
          type: integer
        rows:
          description: Rows read, of all tables.
          format: int64
          type: integer
        seconds:
          format: double
          type: number
        silent:
          description: Why none of the model's changes fires a trigger.
          enum:
            - first
            - restored
            - requested
            - resumed
            - edited
            - columns
          type: string
        started:
          format: date-time
          type: string
        unchanged:
          description: Users who were not sent, including erased ones.
          format: int64
          type: integer
        updated:
          format: int64
          type: integer
        warning:
          description: Columns that the definitions spell differently or misread. For a model, also its first bad rows.
          type: string
      required:
        - started
        - seconds
        - node
        - mode
        - rows
        - people
        - updated
        - unchanged
        - removed
        - bad
        - orphans
      type: object
    SyncsRunOptions:
      additionalProperties: false
      properties:
        accept:
          description: Proceed although a table lost a column or most of its rows, or a model's load is held. A model's run then fires no trigger.
          type: boolean
        announce:
          description: "With accept, for a model: let the held change fire triggers."
          type: boolean
        full:
          description: Read all rows although the sync has a cursor.
          type: boolean
        resend:
          description: Send unchanged values too, which overwrites newer ones. It fires no trigger.
          type: boolean
      type: object
    SyncsSource:
      additionalProperties: false
      properties:
        kind:
          enum:
            - connection
            - directory
          type: string
        name:
          type: string
        type:
          description: postgres, mysql, snowflake, bigquery, s3 or files.
          type: string
      required:
        - name
        - kind
        - type
      type: object
    SyncsStatus:
      additionalProperties: false
      properties:
        cursor:
          type: string
        every:
          description: Absent if the sync runs only on request.
          type: string
        failures:
          description: Failed runs since the last successful one.
          format: int64
          type: integer
        lastRun:
          $ref: "#/components/schemas/SyncsRun"
        lastSuccess:
          description: When the last successful run ended.
          format: date-time
          type: string
        model:
          description: The model that it loads.
          type: string
        name:
          type: string
        nextRun:
          format: date-time
          type: string
        node:
          description: The node that is running it.
          type: string
        source:
          description: The connection or directory, and the table or path.
          type: string
        staleAt:
          description: When the sync counts as stale unless a run has succeeded. Absent if it runs only on request.
          format: date-time
          type: string
        state:
          enum:
            - idle
            - queued
            - running
            - failed
          type: string
        version:
          format: int64
          minimum: 0
          type: integer
      required:
        - name
        - version
        - source
        - state
        - failures
      type: object
    TokenList:
      additionalProperties: false
      properties:
        next:
          type: string
        tokens:
          items:
            $ref: "#/components/schemas/AuthToken"
          type: array
      required:
        - tokens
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
    Transition:
      additionalProperties: false
      properties:
        anonymousId:
          type: string
        at:
          type: string
        audience:
          type: string
        because:
          items:
            $ref: "#/components/schemas/MembershipReason"
          type: array
        cause:
          type: string
        data:
          additionalProperties: {}
          type: object
        event:
          $ref: "#/components/schemas/MembershipWireEvent"
        expiresAt:
          type:
            - string
            - "null"
        id:
          type: string
        imported:
          type: boolean
        inexact:
          items:
            type: string
          type: array
        key:
          type: string
        live:
          description: False if a change of definitions, old data or a repair caused it.
          type: boolean
        mergedWith:
          type: string
        "n":
          format: int64
          minimum: 0
          type: integer
        omitted:
          items:
            type: string
          type: array
        position:
          type: string
        scope:
          type: string
        sessionId:
          type: string
        shadow:
          type: boolean
        type:
          type: string
        userId:
          type: string
        version:
          format: int64
          minimum: 0
          type: integer
      required:
        - type
        - id
        - live
        - audience
        - version
        - key
        - "n"
        - position
        - at
        - cause
        - expiresAt
        - because
      type: object
    UserKeys:
      additionalProperties: false
      properties:
        keys:
          items:
            type: string
          maxItems: 1000
          minItems: 1
          type: array
      required:
        - keys
      type: object
    ValidateRequest:
      additionalProperties: false
      properties:
        text:
          description: YAML or JSON documents, as in a definition file.
          examples:
            - "{audience: buyers, when: {event: Order Completed}}"
          type: string
      required:
        - text
      type: object
    ValidateResult:
      additionalProperties: false
      properties:
        addresses:
          description: The carried fields from which the destinations concerned take addresses.
          items:
            $ref: "#/components/schemas/ControlAddress"
          type: array
        announcements:
          description: The future announcements that the change creates or affects.
          items:
            $ref: "#/components/schemas/ControlAnnouncement"
          type: array
        campaignHours:
          description: The affected campaigns whose channel has send_during, or loses it.
          items:
            $ref: "#/components/schemas/ControlCampaignHours"
          type: array
        findings:
          items:
            $ref: "#/components/schemas/Finding"
          type: array
        valid:
          description: There is no error. There may be warnings.
          type: boolean
      required:
        - valid
        - findings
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
    WhyAnswer:
      additionalProperties: false
      properties:
        audience:
          type: string
        code:
          enum:
            - sent
            - pending
            - skipped
            - failed
            - waiting
            - cancelled
            - not_started
            - too_late
            - condition
            - held_out
            - capped
            - before_launch
            - inactive
            - no_owner
            - signed_in
            - no_record
            - unknown
          type: string
        destination:
          type: string
        detail:
          description: The skip reason, the vendor's error, or the condition or limit that decides.
          type: string
        key:
          type: string
        parts:
          description: The same sentence in pieces, for another time zone.
          items:
            $ref: "#/components/schemas/WhyPart"
          type: array
        sentence:
          description: For people, with times in UTC. Do not match it.
          type: string
      required:
        - destination
        - audience
        - key
        - code
        - sentence
        - parts
      type: object
    WhyPart:
      additionalProperties: false
      properties:
        at:
          description: Unix milliseconds.
          format: int64
          type: integer
        text:
          type: string
      type: object
    WhyReport:
      additionalProperties: false
      properties:
        answers:
          description: By destination. A campaign about orders or other entities has one for each of the person's three with the highest ids. The answers of a guest who has signed in are followed by the user's.
          items:
            $ref: "#/components/schemas/WhyAnswer"
          type: array
        more:
          description: "Only the first 20 campaigns are listed: name an audience."
          type: boolean
      required:
        - answers
      type: object
    WriteKey:
      additionalProperties: false
      properties:
        background:
          description: "This server key's calls that open no session: events, identify or group. Needs level 23."
          items:
            type: string
          maxItems: 1000
          type: array
        consent:
          description: Consent categories that each event must grant.
          items:
            type: string
          maxItems: 1000
          type: array
        copyTimezone:
          description: Copy an identify call's context.timezone into the trait timezone. Needs level 23.
          type: boolean
        created:
          format: date-time
          type: string
        deduplicateBy:
          description: A property. A user's events that share their name and its value count once. Empty is none.
          examples:
            - order_id
          type: string
        dropCrawlers:
          type: boolean
        dropEchoes:
          description: Drop the calls that Usher's destinations have sent. Needs level 23.
          type: boolean
        name:
          type: string
        notes:
          description: Side effects of the options that this request has set.
          items:
            type: string
          type: array
        origins:
          description: The pages that may use the key; none means all.
          examples:
            - - https://shop.example
          items:
            type: string
          maxItems: 1000
          type: array
        parseUserAgent:
          type: boolean
        public:
          type: boolean
        rate:
          description: Events per second and gateway; 0 is unlimited.
          format: int64
          minimum: 0
          type: integer
        serverOnly:
          description: Track events that this public key may not send.
          items:
            type: string
          maxItems: 1000
          type: array
        serverOnlyTraits:
          description: Traits that this public key may not set. A final * matches any suffix.
          items:
            type: string
          maxItems: 1000
          type: array
      required:
        - name
        - public
        - created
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
    writeKey:
      description: A write key, from `usher keys create`.
      scheme: bearer
      type: http
    writeKeyBasic:
      description: A write key, from `usher keys create`. It is the user name.
      scheme: basic
      type: http
    writeKeyHeader:
      description: A write key, from `usher keys create`.
      in: header
      name: X-Write-Key
      type: apiKey
    writeKeyQuery:
      description: A write key, from `usher keys create`.
      in: query
      name: writeKey
      type: apiKey
info:
  description: Look-ups, queries and administration. Any node responds for the whole installation.
  title: Usher
  version: "1"
openapi: 3.1.0
paths:
  /ofrep/v1/evaluate/flags:
    post:
      description: It needs a public write key. A node's HTTP address serves the same route to a lookup token, with every flag.
      operationId: evaluate-flags
      parameters:
        - description: The ETag of an earlier response.
          in: header
          name: If-None-Match
          schema:
            type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/GatewayFlagRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayFlags"
          description: OK
        "304":
          description: Not Modified
        "400":
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/GatewayFlag"
                  - $ref: "#/components/schemas/GatewayError"
          description: Bad Request
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/GatewayFlag"
                  - $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "501":
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/GatewayFlag"
                  - $ref: "#/components/schemas/GatewayError"
          description: Not Implemented
        "503":
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/GatewayFlag"
                  - $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Get a visitor's OpenFeature flags
      tags:
        - gateway
  /ofrep/v1/evaluate/flags/{key}:
    post:
      description: It needs a public write key. A node's HTTP address serves the same route to a lookup token, with every flag.
      operationId: evaluate-flag
      parameters:
        - description: An audience or an attribute.
          in: path
          name: key
          required: true
          schema:
            type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/GatewayFlagRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayFlag"
          description: OK
        "400":
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/GatewayFlag"
                  - $ref: "#/components/schemas/GatewayError"
          description: Bad Request
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/GatewayFlag"
                  - $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "404":
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/GatewayFlag"
                  - $ref: "#/components/schemas/GatewayError"
          description: Not Found
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "501":
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/GatewayFlag"
                  - $ref: "#/components/schemas/GatewayError"
          description: Not Implemented
        "503":
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/GatewayFlag"
                  - $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Get one OpenFeature flag
      tags:
        - gateway
  /v1/accounts:
    get:
      operationId: list-accounts
      parameters:
        - description: The previous page's next.
          explode: false
          in: query
          name: after
          schema:
            description: The previous page's next.
            type: string
        - explode: false
          in: query
          name: limit
          schema:
            default: 100
            format: int64
            maximum: 1000
            minimum: 1
            type: integer
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AccountList"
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
      summary: List console accounts
      x-scope: admin
  /v1/accounts/{name}:
    delete:
      operationId: remove-account
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "204":
          description: No Content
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
      summary: Remove a console account
      x-scope: admin
    put:
      description: Replacing an account ends its sessions.
      operationId: put-account
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/PutAccountRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/StoredAccount"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Create a console account, or replace its role and password
      x-scope: admin
  /v1/address-index:
    get:
      operationId: get-address-index
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ControlAddressIndex"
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
      summary: List the traits by which users can be found
      x-scope: read
    put:
      description: Nodes then index the existing users in the background.
      operationId: set-address-index
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ControlAddressIndex"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ControlAddressIndex"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Replace the traits by which users can be found
      x-scope: admin
  /v1/alias:
    post:
      description: Status 200 means that the request is stored, even if it has invalid events. Retry after 429 and 5xx. The body may be gzip.
      operationId: send-alias
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/GatewayEvent"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayReceipt"
          description: OK
        "400":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Bad Request
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "413":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Request Entity Too Large
        "429":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Too Many Requests
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "503":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Send one alias call
      tags:
        - gateway
  /v1/audiences:
    get:
      operationId: count-audiences
      parameters:
        - description: "cursor: the next field of the previous page"
          explode: false
          in: query
          name: after
          schema:
            description: "cursor: the next field of the previous page"
            type: string
        - description: audiences per page, in order of key; by default all
          explode: false
          in: query
          name: limit
          schema:
            description: audiences per page, in order of key; by default all
            format: int64
            maximum: 9007199254740991
            minimum: 1
            type: integer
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
      x-unknown-fields: warn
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
      x-unknown-fields: warn
  /v1/audiences/{audience}/export:
    get:
      description: Streams one row per member. If the export fails midway, it ends with an invalid line and the connection is aborted. A complete one has the trailer `Usher-Rows`, and `Usher-Empty-Traits` with the traits that no member has.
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
  /v1/audiences/{audience}/funnel:
    get:
      description: Reads the audience's stored transitions and, with a holdout, a goal or anonymous users who have exited, every user's saved state. An audience with too many entries gives the code `too_many_entries`.
      operationId: get-funnel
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
                $ref: "#/components/schemas/FunnelReport"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Account for every user who entered an audience
      x-scope: read
  /v1/audiences/{audience}/lift:
    get:
      description: Reads every user's saved state and the audience's stored transitions. An audience without a holdout and a goal gives the code `not_measured`, and one that cannot be excluded `not_excludable`.
      operationId: get-lift
      parameters:
        - in: path
          name: audience
          required: true
          schema:
            type: string
        - description: "Respond with JSON Lines: progress, then one line with the report or an error."
          explode: false
          in: query
          name: progress
          schema:
            description: "Respond with JSON Lines: progress, then one line with the report or an error."
            type: boolean
        - description: Leave out the users who were in this audience when they were enrolled.
          explode: false
          in: query
          name: exclude
          schema:
            description: Leave out the users who were in this audience when they were enrolled.
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MeasureReport"
            application/x-ndjson:
              schema:
                $ref: "#/components/schemas/LiftLine"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Compare an audience's treated and held-out users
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
      x-unknown-fields: warn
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
        - description: wait for the messages that were acknowledged under this key
          explode: false
          in: query
          name: consistent
          schema:
            description: wait for the messages that were acknowledged under this key
            type: boolean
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
      x-unknown-fields: warn
  /v1/audit:
    get:
      description: "A filtered page may be short or empty although more follow: continue until there is no next."
      operationId: list-audit
      parameters:
        - description: The name of a user, account, token or node.
          explode: false
          in: query
          name: actor
          schema:
            description: The name of a user, account, token or node.
            type: string
        - explode: false
          in: query
          name: via
          schema:
            enum:
              - cli
              - console
              - api
              - serve
              - nats
            type: string
        - description: An action, such as keys.create, or a group, such as keys.
          explode: false
          in: query
          name: action
          schema:
            description: An action, such as keys.create, or a group, such as keys.
            examples:
              - keys
            type: string
        - description: The name of a listed item.
          explode: false
          in: query
          name: object
          schema:
            description: The name of a listed item.
            type: string
        - explode: false
          in: query
          name: since
          schema:
            format: date-time
            type: string
        - description: Exclusive.
          explode: false
          in: query
          name: until
          schema:
            description: Exclusive.
            format: date-time
            type: string
        - description: The previous page's next.
          explode: false
          in: query
          name: after
          schema:
            description: The previous page's next.
            format: int64
            maximum: 9007199254740991
            minimum: 1
            type: integer
        - explode: false
          in: query
          name: limit
          schema:
            default: 100
            format: int64
            maximum: 1000
            minimum: 1
            type: integer
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AuditList"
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
      summary: Read the audit log, newest first
      x-scope: admin
  /v1/batch:
    post:
      description: Status 200 means that the request is stored, even if it has invalid events. Retry after 429 and 5xx. The body may be gzip.
      operationId: send-batch
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/GatewayBatch"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayReceipt"
          description: OK
        "400":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Bad Request
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "413":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Request Entity Too Large
        "429":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Too Many Requests
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "503":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Send a batch of events
      tags:
        - gateway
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
      x-unknown-fields: warn
  /v1/changes:
    post:
      description: Fails with conflict if the plan is outdated. Changing a resource may require the scope admin.
      operationId: store-change
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AdminStoreRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AdminResult"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Store a planned change
      x-scope: edit
  /v1/changes/plan:
    post:
      description: Like `usher diff`, it changes nothing.
      operationId: plan-change
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AdminPlanRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AdminPlan"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Plan a change of definitions and resources
      x-scope: read
  /v1/changes/preview:
    post:
      description: For definitions that are too large for `/v1/preview`. It responds when all partitions are counted.
      operationId: preview-change
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/Draft"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Preview the impact of many definitions
      x-scope: read
  /v1/channels:
    get:
      description: Their documents are at `/v1/resources/channel`.
      operationId: list-channels
      parameters:
        - description: The previous page's next.
          explode: false
          in: query
          name: after
          schema:
            description: The previous page's next.
            type: string
        - explode: false
          in: query
          name: limit
          schema:
            default: 100
            format: int64
            maximum: 1000
            minimum: 1
            type: integer
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ChannelList"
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
      summary: List the channels, and whether they are paused
      x-scope: read
  /v1/channels/{name}/pause:
    post:
      description: No further attempt starts, also of a campaign that is launched later. Tests are still sent.
      operationId: pause-channel
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DestinationChannelStatus"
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
      summary: Pause all campaigns of a channel
      x-scope: admin
  /v1/channels/{name}/resume:
    post:
      description: Entries older than their campaign's `max_age` are skipped. A campaign with a pause of its own stays paused.
      operationId: resume-channel
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DestinationChannelStatus"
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
      summary: Resume a channel
      x-scope: admin
  /v1/channels/{name}/skip:
    post:
      operationId: skip-channel
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DestinationChannelStatus"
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
      summary: Resume a channel without its campaigns' entries up to now
      x-scope: admin
  /v1/consumers:
    get:
      description: A NATS subscriber who knows a consumer's name can read from it.
      operationId: list-consumers
      parameters:
        - description: The previous page's next.
          explode: false
          in: query
          name: after
          schema:
            description: The previous page's next.
            type: string
        - explode: false
          in: query
          name: limit
          schema:
            default: 100
            format: int64
            maximum: 1000
            minimum: 1
            type: integer
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ConsumerList"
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
      summary: List the clients' durable consumers with their backlog and dead letters
      x-scope: admin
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
      x-unknown-fields: warn
  /v1/definitions:
    get:
      operationId: list-definitions
      parameters:
        - description: The previous page's next.
          explode: false
          in: query
          name: after
          schema:
            description: The previous page's next.
            type: string
        - explode: false
          in: query
          name: limit
          schema:
            default: 100
            format: int64
            maximum: 1000
            minimum: 1
            type: integer
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DefinitionList"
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
      summary: List audiences and attributes
      x-scope: read
    post:
      description: Like `usher apply --yes`. If any document is invalid, nothing changes.
      operationId: apply-definitions
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ApplyRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ChangeResult"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Create or update definitions and resources
      x-scope: edit
  /v1/definitions/{key}:
    delete:
      description: The members of an audience exit.
      operationId: delete-definition
      parameters:
        - description: An audience's key, or KIND:NAME, such as attribute:NAME or entity:NAME.
          in: path
          name: key
          required: true
          schema:
            description: An audience's key, or KIND:NAME, such as attribute:NAME or entity:NAME.
            type: string
        - description: Fail with conflict unless the definition has this version.
          explode: false
          in: query
          name: version
          schema:
            description: Fail with conflict unless the definition has this version.
            format: int64
            maximum: 9007199254740991
            minimum: 1
            type: integer
        - description: Fail with conflict unless this is the newest revision.
          explode: false
          in: query
          name: revision
          schema:
            description: Fail with conflict unless this is the newest revision.
            format: int64
            maximum: 9007199254740991
            minimum: 1
            type: integer
        - explode: false
          in: query
          name: dryRun
          schema:
            type: boolean
        - description: Wait up to 10 s until the revision is active and its transitions are stored.
          explode: false
          in: query
          name: wait
          schema:
            description: Wait up to 10 s until the revision is active and its transitions are stored.
            type: boolean
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ChangeResult"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Delete a definition
      x-scope: edit
    get:
      operationId: get-definition
      parameters:
        - description: An audience's key, or KIND:NAME, such as attribute:NAME or entity:NAME.
          in: path
          name: key
          required: true
          schema:
            description: An audience's key, or KIND:NAME, such as attribute:NAME or entity:NAME.
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/StoredDefinition"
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
      summary: Get a definition
      x-scope: read
  /v1/deliveries:
    post:
      description: At most 100, newest first, of the stored destinations. An outcome appears within about a second.
      operationId: list-deliveries
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/DeliveriesRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DeliveryList"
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
      summary: List a user's recent deliveries, skips and failures
      x-scope: read
  /v1/destinations:
    get:
      description: Their documents are at `/v1/resources/destination`.
      operationId: list-destinations
      parameters:
        - description: The previous page's next.
          explode: false
          in: query
          name: after
          schema:
            description: The previous page's next.
            type: string
        - explode: false
          in: query
          name: limit
          schema:
            default: 100
            format: int64
            maximum: 1000
            minimum: 1
            type: integer
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DestinationList"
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
      summary: List the stored destinations with their state and counts
      x-scope: read
  /v1/destinations/preview:
    post:
      description: Nothing is stored, and nothing is sent without `sendTo`. A destination without a channel requires the scope admin.
      operationId: preview-destination
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/PreviewDestinationRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DestinationPreview"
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
      summary: Show the request that a destination's document would send
      x-scope: edit
  /v1/destinations/{name}/activity:
    get:
      description: It covers the retained outcomes, each at the time of its last attempt.
      operationId: get-destination-activity
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DestinationActivity"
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
      summary: Show a destination's outcomes over time, and its latest deliveries
      x-scope: read
  /v1/destinations/{name}/discard:
    post:
      description: It works for at most 20 seconds. Repeat it while `left` falls.
      operationId: discard-destination
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DestinationDiscarded"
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
      summary: Delete a destination's dead letters without sending them
      x-scope: admin
  /v1/destinations/{name}/pause:
    post:
      description: Requests stop within about a second. Its transitions are kept. A destination without a channel requires the scope admin.
      operationId: pause-destination
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DestinationStatus"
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
      summary: Pause a destination
      x-scope: edit
  /v1/destinations/{name}/redrive:
    post:
      description: It works for at most 20 seconds. Repeat it while `untried` falls.
      operationId: redrive-destination
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DestinationRedriven"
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
      summary: Retry a destination's dead letters
      x-scope: admin
  /v1/destinations/{name}/resume:
    post:
      description: It stays paused while its channel is. A destination without a channel requires the scope admin.
      operationId: resume-destination
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DestinationStatus"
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
      summary: Resume a paused or disabled destination
      x-scope: edit
  /v1/destinations/{name}/skip:
    post:
      description: This includes the entries of past deadlines that the nodes have yet to notice, as after a restore. A destination without a channel requires the scope admin.
      operationId: skip-destination
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DestinationStatus"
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
      summary: Resume a trigger without its entries up to now
      x-scope: edit
  /v1/destinations/{name}/test:
    post:
      description: The node that responds sends it, with its secrets. A failed delivery is reported in `response`. A destination without a channel requires the scope admin.
      operationId: test-destination
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/DestinationTestOptions"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DestinationTestResult"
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
      summary: Send a test request to a destination
      x-scope: edit
  /v1/doctor:
    post:
      description: On NATS, this query is `usher.doctor`.
      operationId: ask-doctor
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: {}
              properties:
                audience:
                  description: Return only the warnings and errors of the definitions, events and destinations that affect this audience.
                  type: string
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
      x-unknown-fields: warn
  /v1/documents:
    get:
      description: Like `usher get`.
      operationId: list-documents
      parameters:
        - description: A definition's key, or KIND/NAME of a resource. Without it, all definitions and, with a format, all resources.
          explode: false
          in: query
          name: name
          schema:
            description: A definition's key, or KIND/NAME of a resource. Without it, all definitions and, with a format, all resources.
            type: string
        - description: The format of each text. Without it there is none.
          explode: false
          in: query
          name: format
          schema:
            description: The format of each text. Without it there is none.
            enum:
              - yaml
              - json
            type: string
        - description: Also report the definitions' incomplete history.
          explode: false
          in: query
          name: history
          schema:
            description: Also report the definitions' incomplete history.
            type: boolean
        - description: Also report whether this revision was skipped.
          explode: false
          in: query
          name: skipped
          schema:
            description: Also report whether this revision was skipped.
            format: int64
            maximum: 9007199254740991
            minimum: 0
            type: integer
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AdminListing"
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
      summary: Get all definitions and resources at once
      x-scope: read
  /v1/erasures:
    post:
      description: Like `usher forget`. The response comes when all are erased. Repeat the request after a failure or a timeout.
      operationId: erase-users
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/EraseRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/EraseResult"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Erase users
      x-scope: admin
  /v1/erasures/lift:
    post:
      operationId: lift-erasures
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/UserKeys"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LiftResult"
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
      summary: Accept trait updates for erased users again
      x-scope: admin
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
      x-unknown-fields: warn
  /v1/explain:
    post:
      description: Subscribers get the same without near misses from `usher.explain`. On NATS, this query is `usher.admin.explain`.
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
      x-unknown-fields: warn
  /v1/find:
    post:
      description: Searches the traits of `/v1/address-index`; without any, the error is `not_indexed`. The status is 503 while the index is being built. On NATS, this query is `usher.admin.find`.
      operationId: ask-find
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: false
              properties:
                addresses:
                  description: E-mail addresses or phone numbers.
                  items:
                    type: string
                  maxItems: 500
                  minItems: 1
                  type: array
                consistent:
                  description: Respond with 503 until every message that is already in the logs has been processed.
                  type: boolean
              required:
                - addresses
              type: object
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/FindResponse"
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
      summary: Find users by e-mail address or phone number
      x-scope: read
  /v1/group:
    post:
      description: Status 200 means that the request is stored, even if it has invalid events. Retry after 429 and 5xx. The body may be gzip.
      operationId: send-group
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/GatewayEvent"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayReceipt"
          description: OK
        "400":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Bad Request
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "413":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Request Entity Too Large
        "429":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Too Many Requests
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "503":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Send one group call
      tags:
        - gateway
  /v1/history:
    post:
      description: Conditions within a session or a window of at most an hour are not listed. On NATS, this query is `usher.admin.history`.
      operationId: ask-history
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: false
              properties:
                key:
                  description: An audience's key, or attribute:NAME. Without it, all definitions.
                  type: string
              type: object
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HistoryResponse"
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
      summary: Get since when each condition's history is complete
      x-scope: read
  /v1/identify:
    post:
      description: Status 200 means that the request is stored, even if it has invalid events. Retry after 429 and 5xx. The body may be gzip.
      operationId: send-identify
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/GatewayEvent"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayReceipt"
          description: OK
        "400":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Bad Request
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "413":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Request Entity Too Large
        "429":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Too Many Requests
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "503":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Send one identify call
      tags:
        - gateway
  /v1/keys:
    get:
      operationId: list-keys
      parameters:
        - description: The previous page's next.
          explode: false
          in: query
          name: after
          schema:
            description: The previous page's next.
            type: string
        - explode: false
          in: query
          name: limit
          schema:
            default: 100
            format: int64
            maximum: 1000
            minimum: 1
            type: integer
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/KeyList"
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
      summary: List write keys
      x-scope: admin
    post:
      description: Only this response has the key and its secret. Options that are not given have the defaults that the list of keys shows.
      operationId: create-key
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateKeyRequest"
        required: true
      responses:
        "201":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/CreatedKey"
          description: Created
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Create a write key
      x-scope: admin
  /v1/keys/{name}:
    delete:
      operationId: revoke-key
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "204":
          description: No Content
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
      summary: Revoke a write key
      x-scope: admin
    patch:
      description: Options that are not given keep their values.
      operationId: update-key
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/KeyOptions"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WriteKey"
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
      summary: Change the options of a write key
      x-scope: admin
  /v1/lists/{audience}:
    put:
      description: Bad rows and erased users are left out and reported, as is how many IDs are known users. The response comes when every change is stored. Repeat the request after a 503. Added users fire triggers; a dry run counts them.
      operationId: upload-list
      parameters:
        - in: path
          name: audience
          required: true
          schema:
            pattern: ^[a-z0-9-]+$
            type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ListsRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ListsResult"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Create or replace an audience from a list of user IDs
      x-scope: edit
  /v1/me/stream:
    get:
      description: "Server-sent events: `memberships`, then `entered`, `exited` and `attributes`. See docs/browser.md."
      operationId: stream-visitor
      parameters:
        - description: From `/v1/me/token`, or signed by your backend.
          in: query
          name: token
          required: true
          schema:
            type: string
        - description: Resume after this event, unless the header names one.
          in: query
          name: lastEventId
          schema:
            type: string
        - description: Resume after this event.
          in: header
          name: Last-Event-ID
          schema:
            type: string
      responses:
        "200":
          content:
            text/event-stream:
              schema:
                type: string
          description: OK
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "503":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Follow a visitor's public memberships and attributes
      tags:
        - gateway
  /v1/me/token:
    post:
      operationId: create-visitor-token
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/GatewayVisitor"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayToken"
          description: OK
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "503":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Get a token for an anonymous visitor
      tags:
        - gateway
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
                consistent:
                  description: "with key: wait for the messages that were acknowledged under it"
                  type: boolean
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
      x-unknown-fields: warn
  /v1/models:
    get:
      description: Their documents are at `/v1/definitions/model:NAME`. On NATS, this query is `usher.admin.models`.
      operationId: ask-models
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ModelsList"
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
      summary: List the models with their columns, size and last load
      x-scope: read
  /v1/models/{name}:
    get:
      description: On NATS, this query is `usher.admin.model`.
      operationId: ask-model
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ModelDetail"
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
      summary: Get the values of a model's columns, and how many recent events find no row
      x-scope: read
  /v1/models/{name}/rows/{id}:
    get:
      description: On NATS, this query is `usher.admin.model-row`.
      operationId: ask-model-row
      parameters:
        - in: path
          name: id
          required: true
          schema:
            type: string
        - description: The model.
          in: path
          name: name
          required: true
          schema:
            description: The model.
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ModelsRow"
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
      summary: Get one current row of a model
      x-scope: read
  /v1/page:
    post:
      description: Status 200 means that the request is stored, even if it has invalid events. Retry after 429 and 5xx. The body may be gzip.
      operationId: send-page
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/GatewayEvent"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayReceipt"
          description: OK
        "400":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Bad Request
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "413":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Request Entity Too Large
        "429":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Too Many Requests
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "503":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Send one page call
      tags:
        - gateway
  /v1/placeholders:
    get:
      operationId: get-placeholders
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PlaceholderList"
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
      summary: List the ids that count as missing
      x-scope: read
    patch:
      description: The order is reset, remove, add.
      operationId: edit-placeholders
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ControlPlaceholderEdit"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PlaceholderList"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Change the ids that count as missing
      x-scope: admin
  /v1/plugin.js:
    get:
      operationId: get-plugin-script
      responses:
        "200":
          content:
            text/javascript:
              schema:
                type: string
          description: OK
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Get the plugin that copies a vendor SDK's events
      tags:
        - gateway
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
                channel:
                  type: string
                count:
                  type: string
                definitions:
                  type: string
                done:
                  format: int64
                  type: integer
                estimate:
                  type: boolean
                movesOnly:
                  type: boolean
                partition:
                  format: int64
                  type: integer
                prune:
                  type: boolean
                quick:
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
      x-unknown-fields: warn
  /v1/profiles/{key}:
    get:
      description: Values are as of the time of the request. An unknown user has the values of an empty history. On NATS, this query is `usher.lookup.profile`.
      operationId: ask-profile
      parameters:
        - description: wait for the messages that were acknowledged under this key
          in: query
          name: consistent
          schema:
            description: wait for the messages that were acknowledged under this key
            type: boolean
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
  /v1/profiles/{key}/public:
    get:
      description: "If `identified` is set, the key is a user ID: do not show the response to a visitor who gave it as an anonymous ID. On NATS, this query is `usher.lookup.public-profile`."
      operationId: ask-public-profile
      parameters:
        - description: wait for the messages that were acknowledged under this key
          in: query
          name: consistent
          schema:
            description: wait for the messages that were acknowledged under this key
            type: boolean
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
      summary: Get the attributes and memberships that a browser may see
      x-scope: lookup
  /v1/resources/{kind}:
    get:
      operationId: list-resources
      parameters:
        - in: path
          name: kind
          required: true
          schema:
            examples:
              - destination
            type: string
        - description: The previous page's next.
          explode: false
          in: query
          name: after
          schema:
            description: The previous page's next.
            type: string
        - explode: false
          in: query
          name: limit
          schema:
            default: 100
            format: int64
            maximum: 1000
            minimum: 1
            type: integer
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ResourceList"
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
      summary: List the resources of a kind
      x-scope: read
  /v1/resources/{kind}/{name}:
    delete:
      description: A kind may require the scope admin.
      operationId: delete-resource
      parameters:
        - in: path
          name: kind
          required: true
          schema:
            examples:
              - destination
            type: string
        - in: path
          name: name
          required: true
          schema:
            type: string
        - description: Fail with conflict unless the resource has this version.
          explode: false
          in: query
          name: version
          schema:
            description: Fail with conflict unless the resource has this version.
            format: int64
            maximum: 9007199254740991
            minimum: 1
            type: integer
        - explode: false
          in: query
          name: dryRun
          schema:
            type: boolean
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ChangeResult"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Delete a resource
      x-scope: edit
    get:
      operationId: get-resource
      parameters:
        - in: path
          name: kind
          required: true
          schema:
            examples:
              - destination
            type: string
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Resource"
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
      summary: Get a resource
      x-scope: read
    put:
      description: A kind may require the scope admin.
      operationId: put-resource
      parameters:
        - in: path
          name: kind
          required: true
          schema:
            examples:
              - destination
            type: string
        - in: path
          name: name
          required: true
          schema:
            type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/PutResourceRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ChangeResult"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Create or replace a resource
      x-scope: edit
  /v1/screen:
    post:
      description: Status 200 means that the request is stored, even if it has invalid events. Retry after 429 and 5xx. The body may be gzip.
      operationId: send-screen
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/GatewayEvent"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayReceipt"
          description: OK
        "400":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Bad Request
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "413":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Request Entity Too Large
        "429":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Too Many Requests
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "503":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Send one screen call
      tags:
        - gateway
  /v1/secrets:
    get:
      operationId: list-secrets
      parameters:
        - description: The previous page's next.
          explode: false
          in: query
          name: after
          schema:
            description: The previous page's next.
            type: string
        - explode: false
          in: query
          name: limit
          schema:
            default: 100
            format: int64
            maximum: 1000
            minimum: 1
            type: integer
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SecretList"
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
      summary: List the stored secrets, without their values
      x-scope: admin
  /v1/secrets/{name}:
    delete:
      operationId: delete-secret
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "204":
          description: No Content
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Delete a secret that nothing uses
      x-scope: admin
    put:
      description: Destinations and syncs refer to it as `${secret:NAME}`. No route returns the value.
      operationId: set-secret
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SecretRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SecretInfo"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Store a secret, or replace its value and hosts
      x-scope: admin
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
      x-unknown-fields: warn
  /v1/size-history:
    post:
      description: On NATS, this query is `usher.admin.size-history`.
      operationId: ask-size-history
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: false
              properties:
                audience:
                  type: string
                days:
                  description: default 90
                  format: int64
                  maximum: 90
                  minimum: 1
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
                $ref: "#/components/schemas/SizesHistory"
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
      summary: Get an audience's size, entries and exits over up to 90 days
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
      x-unknown-fields: warn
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
      x-unknown-fields: warn
  /v1/suppressions:
    post:
      description: It holds for every ID that has the address, from the response on. A bad address gives a 422. With the code partly_stored, the good ones are stored, and errors names the first 100 others. Repeat the request after a 503.
      operationId: suppress
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SuppressRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SuppressResult"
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
      summary: Block e-mail addresses or phone numbers on every channel, or opt them out of a consent
      x-scope: edit
  /v1/suppressions/search:
    post:
      operationId: search-suppressions
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SuppressionSearch"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AddressRecords"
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
      summary: Read the blocks, opt-outs, lists and recent messages of addresses
      x-scope: read
  /v1/sync-preview:
    post:
      description: The node that responds reads them, and sends nothing. An unreadable source gives 422 with the code `source_failed`.
      operationId: preview-sync
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SyncsPreviewRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SyncsPreview"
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
      summary: Read the first rows of a sync's main table
      x-scope: admin
  /v1/sync-sources:
    get:
      description: They are those of the node that responds.
      operationId: list-sync-sources
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SyncSourceList"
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
      summary: List the connections and directories that syncs may read
      x-scope: admin
  /v1/syncs:
    get:
      description: Their documents are at `/v1/resources/sync`.
      operationId: list-syncs
      parameters:
        - description: The previous page's next.
          explode: false
          in: query
          name: after
          schema:
            description: The previous page's next.
            type: string
        - explode: false
          in: query
          name: limit
          schema:
            default: 100
            format: int64
            maximum: 1000
            minimum: 1
            type: integer
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SyncList"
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
      summary: List the stored syncs with their last runs
      x-scope: read
  /v1/syncs/{name}:
    get:
      operationId: get-sync
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SyncsStatus"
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
      summary: Get the status of a stored sync
      x-scope: read
  /v1/syncs/{name}/run:
    post:
      description: The run is queued, and begins after any current one. Poll the status for its result.
      operationId: run-sync
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SyncsRunOptions"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SyncsStatus"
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
      summary: Run a stored sync now
      x-scope: admin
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
      x-unknown-fields: warn
  /v1/tokens:
    get:
      operationId: list-tokens
      parameters:
        - description: The previous page's next.
          explode: false
          in: query
          name: after
          schema:
            description: The previous page's next.
            type: string
        - explode: false
          in: query
          name: limit
          schema:
            default: 100
            format: int64
            maximum: 1000
            minimum: 1
            type: integer
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TokenList"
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
      summary: List API tokens, including expired ones
      x-scope: admin
    post:
      description: Only this response has the secret.
      operationId: create-token
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CreateTokenRequest"
        required: true
      responses:
        "201":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/CreatedToken"
          description: Created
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Create an API token
      x-scope: admin
  /v1/tokens/{name}:
    delete:
      operationId: revoke-token
      parameters:
        - in: path
          name: name
          required: true
          schema:
            type: string
      responses:
        "204":
          description: No Content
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
      summary: Revoke an API token
      x-scope: admin
  /v1/track:
    post:
      description: Status 200 means that the request is stored, even if it has invalid events. Retry after 429 and 5xx. The body may be gzip.
      operationId: send-track
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/GatewayEvent"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayReceipt"
          description: OK
        "400":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Bad Request
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "413":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Request Entity Too Large
        "429":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Too Many Requests
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "503":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Send one track call
      tags:
        - gateway
  /v1/usher.js:
    get:
      operationId: get-browser-script
      responses:
        "200":
          content:
            text/javascript:
              schema:
                type: string
          description: OK
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "503":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Get the browser client
      tags:
        - gateway
  /v1/validate:
    post:
      description: Invalid documents give status 200, with findings.
      operationId: validate-definitions
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ValidateRequest"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ValidateResult"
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
        "409":
          content:
            application/problem+json:
              schema:
                $ref: "#/components/schemas/ErrorModel"
          description: Conflict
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
      summary: Check definitions and resources against the installation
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
      x-unknown-fields: warn
  /v1/webhook:
    post:
      description: Status 200 means that the request is stored, even if it has invalid events. Retry after 429 and 5xx. The body may be gzip.
      operationId: send-webhook
      requestBody:
        content:
          application/json:
            schema:
              oneOf:
                - $ref: "#/components/schemas/GatewayEvent"
                - items:
                    $ref: "#/components/schemas/GatewayEvent"
                  type: array
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayReceipt"
          description: OK
        "400":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Bad Request
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "413":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Request Entity Too Large
        "429":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Too Many Requests
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "503":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Send events from a vendor's webhook
      tags:
        - gateway
  /v1/why:
    post:
      description: It covers the stored triggers, each in one sentence about the person's latest activity. On NATS, this query is `usher.admin.why`.
      operationId: ask-why
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: false
              properties:
                audience:
                  description: Only the campaigns of this audience.
                  type: string
                key:
                  description: A user id, an anonymous id, or an entity's key.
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
                $ref: "#/components/schemas/WhyReport"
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
      summary: Say why a person did or did not get each campaign's message
      x-scope: read
  /{writeKey}/com.snowplowanalytics.snowplow/tp2:
    post:
      description: Like `/v1/batch`, but an oversized request gets 422. See docs/reference/gateway.md#snowplow.
      operationId: send-snowplow
      parameters:
        - description: A write key. Leave the segment out if a header has the key.
          in: path
          name: writeKey
          required: true
          schema:
            type: string
        - description: Store page pings.
          in: query
          name: pings
          schema:
            type: boolean
        - description: Store no IP address.
          in: header
          name: SP-Anonymous
          schema:
            type: string
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/GatewaySnowplowBatch"
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayReceipt"
          description: OK
        "400":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Bad Request
        "401":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unauthorized
        "403":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Forbidden
        "422":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Unprocessable Entity
        "429":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Too Many Requests
        "500":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Internal Server Error
        "503":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GatewayError"
          description: Service Unavailable
      security:
        - writeKey: []
        - writeKeyBasic: []
        - writeKeyHeader: []
        - writeKeyQuery: []
        - {}
      servers:
        - url: "{gateway}"
          variables:
            gateway:
              default: http://127.0.0.1:8080
              description: The URL of `usher serve --gateway` or `usher gateway`.
      summary: Send events from a Snowplow tracker
      tags:
        - gateway
