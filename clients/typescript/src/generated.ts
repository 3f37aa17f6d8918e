// Generated from /v1/openapi.json by `./check generate`. Do not edit.

export type paths = Record<string, never>;
export type webhooks = Record<string, never>;
export interface components {
    schemas: {
        /** @description The result of adding several items. */
        AddedCount: {
            /**
             * Format: int64
             * @description The number of new items.
             */
            added: number;
        };
        /** @description The entry that was appended, or that already has the key. */
        AddedEntry: {
            eid: number;
            /** @description Present if an entry already has the key. */
            exists?: boolean;
        };
        /** @description The result of adding one item. */
        AddedOne: {
            /** @description Whether the item is new. */
            added: boolean;
        };
        /** @description The result of writing a record. */
        AddedRecord: {
            /** @description Whether the key is new. */
            added: boolean;
            /** @description Present if an index of an untyped table leaves the record out because of a list. */
            warning?: string;
        };
        /** @description The rules to change. Changes to a league start with its next period. */
        Alter: {
            cohort?: number | null;
            /**
             * Format: int32
             * @description `null` keeps all periods.
             */
            keep?: number | null;
            /**
             * Format: int64
             * @description `null` removes the limit.
             */
            limit?: number | null;
            promote?: number | null;
            promote_min?: components["schemas"]["ScoreColumn"] | null;
            relegate?: number | null;
            relegate_inactive?: boolean | null;
            /**
             * Format: int32
             * @description A league can only gain tiers.
             */
            tiers?: number | null;
            /**
             * Format: int32
             * @description How many winners the next closings list. 0 lists none.
             */
            winners?: number | null;
        };
        /** @description Whether the rules have changed. */
        Altered: {
            altered: boolean;
        };
        /** @description Any JSON value. */
        AnyValue: unknown;
        /** @description A column of a board. */
        BoardColumn: {
            name: string;
            order: components["schemas"]["BoardOrder"];
            type: components["schemas"]["BoardColumnType"];
        };
        /**
         * @description The type of a board's column.
         * @enum {string}
         */
        BoardColumnType: "i64" | "f64";
        /**
         * @description A kind of period.
         * @enum {string}
         */
        BoardCycle: "all" | "day" | "week" | "month" | "season" | "hour" | "year";
        /** @description The rules to declare. */
        BoardDeclaration: {
            /** @description A feed of closings that many boards may share. */
            closings?: string | null;
            /**
             * Format: int32
             * @description The seats in a cohort of a league.
             */
            cohort?: number | null;
            columns: components["schemas"]["DeclaredColumn"][];
            /**
             * Format: int32
             * @description How many closed periods of each kind stay readable. By default, all do.
             */
            keep?: number | null;
            limit?: number | null;
            periods?: components["schemas"]["BoardCycle"][] | null;
            promote?: number | null;
            promote_min?: components["schemas"]["ScoreColumn"] | null;
            relegate?: number | null;
            /** @description Whether a member falls one tier for each period that it doesn't play. */
            relegate_inactive?: boolean | null;
            /** @description When periods start, such as `04:00`, `fri,18:30` or `aug,1`. */
            start?: string | null;
            tiers?: number | null;
            ties?: components["schemas"]["BoardTies"] | null;
            /**
             * Format: int32
             * @description How many of the best members each closing lists, or of each cohort in a league. At most 1,000.
             */
            winners?: number | null;
            zone?: string | null;
        };
        /** @description An entry of a board. */
        BoardEntry: {
            data: components["schemas"]["TextOrBytes"] | null;
            /**
             * Format: int64
             * @description The rank among the selected members.
             */
            list_rank: number;
            /** @description A string, or the JSON of a Rust type. */
            member: unknown;
            rank: number;
            score: components["schemas"]["ScoreColumn"][];
            top_percent: number;
        };
        /** @description A board's rules and readable periods. */
        BoardInfo: {
            /** @description The name of the feed of closings. */
            closings: string;
            /** @description The rules of a league's open period. Present only until a change to the league takes effect. */
            open_rules?: components["schemas"]["BoardRules"];
            periods: components["schemas"]["BoardPeriod"][];
            rules: components["schemas"]["BoardRules"];
        };
        /**
         * @description Where a place in a cohort leads.
         * @enum {string}
         */
        BoardMovement: "stay" | "up" | "down";
        /**
         * @description Which end of a column ranks first.
         * @enum {string}
         */
        BoardOrder: "high" | "low";
        /** @description What a call did on one board. */
        BoardOutcome: {
            board: string;
            /** @description For each of the board's entries in the request, whether it changed anything. */
            changed?: boolean[];
            error?: string;
            /**
             * @description `applied`; `refused`, which needs a change of the request or the board; `failed`, which changed nothing and may be retried; or `unknown`.
             * @enum {string}
             */
            status: "applied" | "refused" | "failed" | "unknown";
        };
        /** @description The result of a call on many boards. */
        BoardOutcomes: {
            /** @description In the order of the names. */
            boards: components["schemas"]["BoardOutcome"][];
            /** @description Whether all boards have applied their entries. A call for which that is false fails. */
            complete: boolean;
        };
        /** @description A page of a board. */
        BoardPage: {
            columns: string[];
            entries: components["schemas"]["BoardEntry"][];
            /**
             * Format: int64
             * @description The `from` of the next page.
             */
            next: number | null;
            period: components["schemas"]["BoardPeriod"];
            total: number;
        };
        /** @description A period of a board. */
        BoardPeriod: {
            closed: boolean;
            ends_ms: number | null;
            id: string;
            members: number;
            /**
             * Format: int64
             * @description The number of corrections and erasures. All reads have this field.
             */
            revision?: number;
            starts_ms: number;
        };
        /** @description A member's rank; 1 is the best. */
        BoardRank: {
            rank: number;
        };
        /** @description The rules of a board. */
        BoardRules: {
            /** @description Absent unless the feed is shared. */
            closings?: string;
            /**
             * Format: int32
             * @description The seats in a cohort. Only a league has this field and the next three.
             */
            cohort?: number;
            columns: components["schemas"]["BoardColumn"][];
            /**
             * Format: int32
             * @description Null if the board keeps all periods.
             */
            keep: number | null;
            limit: number | null;
            periods: components["schemas"]["BoardCycle"][];
            promote?: number;
            /** @description The value of the first column that a promotion needs, if any. */
            promote_min?: components["schemas"]["ScoreColumn"];
            relegate?: number;
            /** @description Present if a member falls one tier for each period that it doesn't play. */
            relegate_inactive?: boolean;
            /** @description Absent for the default. */
            start?: string;
            tiers?: number;
            ties: components["schemas"]["BoardTies"];
            /**
             * Format: int32
             * @description Absent unless the closings list winners.
             */
            winners?: number;
            zone: string;
        };
        /** @description A submission to one of many boards: `{"board": "league/7", "member": "ann", "score": 4}`. */
        BoardSubmission: {
            board: string;
            data?: components["schemas"]["TextOrBytes"] | null;
            member: string;
            score: components["schemas"]["JsonScore"];
        };
        /**
         * @description The order of equal scores: by which was reached first or last, or by member name.
         * @enum {string}
         */
        BoardTies: "first" | "last" | "name";
        /** @description The result of a submit without ranks, or of a correction. */
        BoardUpdated: {
            /** @description For each entry of the request, whether it changed anything. */
            changed: boolean[];
            periods: components["schemas"]["BoardPeriod"][];
        };
        /**
         * @description Whether a failed request may have changed anything.
         * @enum {string}
         */
        Changed: "no" | "unknown";
        /** @description A target, as `get` names it, and one condition. `at_least` and `at_most` can be combined. */
        CheckStep: {
            /**
             * Format: double
             * @description The lowest number that the target may hold. A score counts as its first column. An absent score fails, and any other absent target counts as 0.
             */
            at_least?: number | null;
            /**
             * Format: double
             * @description The highest number that the target may hold, by the same rules.
             */
            at_most?: number | null;
            column?: string | null;
            entry?: string | null;
            /** @description The value that the target must have. */
            equals?: components["schemas"]["ExpectedValue"];
            /** @description Whether the target must exist or be absent. */
            exists?: boolean | null;
            field?: string | null;
            key: string;
            member?: string | null;
            period?: string | null;
            record?: unknown;
            /** @description The version that `get` has returned for the target. */
            version?: string | null;
        };
        /** @description The result of removing all members. */
        Cleared: {
            removed: number;
        };
        /** @description The table of a cohort. */
        Cohort: {
            cohort: number;
            entries: components["schemas"]["CohortEntry"][];
            tier: number;
        };
        /** @description An entry of a cohort. */
        CohortEntry: {
            data: components["schemas"]["TextOrBytes"] | null;
            /**
             * Format: int64
             * @description The position among all members. Only a page of results has it.
             */
            global_rank?: number;
            member: unknown;
            movement: components["schemas"]["BoardMovement"];
            /**
             * Format: int32
             * @description The position in the cohort.
             */
            rank: number;
            score: components["schemas"]["ScoreColumn"][];
        };
        /** @description One member's view of a league. Without a seat, it has no cohort, rank and entries. */
        CohortView: {
            cohort: number | null;
            columns: string[];
            entries: components["schemas"]["CohortEntry"][];
            movement: components["schemas"]["BoardMovement"];
            period: components["schemas"]["BoardPeriod"];
            rank: number | null;
            tier: number;
        };
        /** @description A correction of one board. */
        Correct: {
            /** @description Whether a member gets an entry where it has none. */
            create?: boolean;
            entries: components["schemas"]["Submission"][];
            mode: components["schemas"]["SubmitMode"];
            /** @description Names such as `week:2026-W13` and `all`. */
            periods: string[];
        };
        /** @description A correction of many boards. */
        CorrectMany: {
            /** @description Whether a member gets an entry where it has none. */
            create?: boolean;
            entries: components["schemas"]["BoardSubmission"][];
            mode: components["schemas"]["SubmitMode"];
            /** @description Names such as `week:2026-W13` and `all`. */
            periods: string[];
        };
        /** @description The result of a declaration. */
        Declared: {
            /** @description False if the board already has these rules. */
            created: boolean;
        };
        /** @description A column to declare. */
        DeclaredColumn: {
            name: string;
            order?: components["schemas"]["BoardOrder"] | null;
            type: components["schemas"]["BoardColumnType"];
        };
        /** @description The name and type of an entity. */
        Entity: {
            name: string;
            type: string;
        };
        /** @description A page of names. */
        EntityPage: {
            more: boolean;
            names: components["schemas"]["Entity"][];
            /** @description The `after` of the next page. */
            next: string | null;
        };
        /** @description The member to erase. It is not in the URL, because that is logged. */
        Erase: {
            member: string;
        };
        /** @description The member to erase, and the start of the boards' names. */
        EraseAll: {
            member: string;
            prefix: string;
        };
        /**
         * @description Why a request has failed. Unlike the message, a code never changes. Later releases may add codes.
         * @enum {string}
         */
        ErrorCode: "condition_failed" | "conflict" | "different_groups" | "forbidden" | "in_progress" | "incomplete" | "internal" | "invalid" | "key_expired" | "key_reused" | "no_space" | "not_an_integer" | "not_found" | "not_unique" | "overflow" | "period_closed" | "precondition_failed" | "standby" | "timeout" | "too_large" | "too_many_requests" | "unauthorized" | "unavailable" | "wrong_type";
        /** @description The body of an error response. Without `changed` and `retry`, nothing changed. */
        ErrorResponse: {
            /** @description What a call on many boards did on each of them, in the order of the names. */
            boards?: components["schemas"]["BoardOutcome"][];
            changed?: components["schemas"]["Changed"];
            code: components["schemas"]["ErrorCode"];
            /** @description What happened, and what to do. */
            error: string;
            /** @description The value that a failed condition has found, unless it is large. Null if the target is absent. */
            found?: unknown;
            /**
             * Format: int64
             * @description With `key_expired`, the cluster's time in Unix milliseconds, by which a client dates its next keys.
             */
            now_ms?: number;
            /** @description Whether the same request may succeed later. */
            retry?: boolean;
            /**
             * Format: int64
             * @description The index of the transaction's step that has failed, starting at 0.
             */
            step?: number;
        };
        /** @description A string, or any other JSON value. */
        ExpectedValue: string | components["schemas"]["AnyValue"];
        /** @description A key of any type, and its TTL. */
        ExpireStep: {
            key: string;
            ttl_ms: number;
        };
        /** @description An entry of a feed. */
        FeedEntry: {
            eid: number;
            key: string | null;
            /** @description The printable parts of a value that can't be decoded. */
            readable?: string;
            /**
             * Format: int64
             * @description 1 for a new entry. Each edit adds 1.
             */
            revision: number;
            /**
             * Format: int64
             * @description When the entry was added, in Unix milliseconds; null if an early release stored no time.
             */
            time_ms: number | null;
            /** @description A string, or the JSON of a Rust type. It is null if it can't be decoded. */
            value: unknown;
        };
        /** @description A page of a feed's entries. */
        FeedEntryPage: {
            entries: components["schemas"]["FeedEntry"][];
            /**
             * Format: int64
             * @description The `from` of the next page.
             */
            next: number | null;
        };
        /** @description A feed's length and retention. */
        FeedInfo: {
            /**
             * Format: int64
             * @description The last ID that the feed has assigned.
             */
            head: number;
            len: number;
            max_age_ms: number | null;
            max_entries: number | null;
            /** @description The position after the feed's latest change. */
            position: string;
        };
        /** @description How many entries a feed keeps, and for how long. An absent limit keeps all. */
        FeedRetention: {
            max_age_ms?: number | null;
            max_entries?: number | null;
        };
        /** @description A file in a directory. */
        FileEntry: {
            created_ms: number;
            modified_ms: number;
            name: string;
            size: number;
        };
        /** @description A page of a directory. */
        FilePage: {
            files: components["schemas"]["FileEntry"][];
            more: boolean;
        };
        /** @description The feeds to follow. */
        Follow: {
            feeds: string[];
        };
        /** @description The feeds that a timeline follows. */
        Following: {
            feeds: components["schemas"]["TextOrBytes"][];
        };
        /** @description A field of a hash. */
        HashField: {
            field: string;
            /** @description Null if it is not UTF-8. */
            value: string | null;
        };
        /** @description A page of a hash. */
        HashPage: {
            fields: components["schemas"]["HashField"][];
            /**
             * Format: int64
             * @description The `from` of the next page.
             */
            next: number | null;
        };
        /** @description The values to set, by field. */
        HashValues: {
            [key: string]: string;
        };
        /** @description The result of an import. */
        Imported: {
            /**
             * Format: int64
             * @description The records that were combined with an earlier score, if any.
             */
            merged?: number;
            /** @description Remarks on how the file was read. */
            notes: string[];
            /**
             * Format: int64
             * @description The number of records in the file.
             */
            records: number;
            /**
             * Format: int64
             * @description The records that replaced an earlier record of the file or stored data, if any.
             */
            replaced?: number;
            /**
             * Format: int64
             * @description The records that were left out because their key was taken or they were invalid, if any.
             */
            skipped?: number;
            /** @description The type of the entity. */
            type: string;
        };
        /** @description A string or the field of a hash or a record, and the amount to add, which may be negative. An absent value starts at 0. */
        IncrementStep: {
            by: number;
            field?: string | null;
            key: string;
            /** @description The key of a record, which must exist. */
            record?: unknown;
        };
        /** @description The body of a create request: the fields by type, and optionally a table to index. */
        IndexDeclaration: {
            /** @default [] */
            integer?: string[];
            /** @default [] */
            keyword?: string[];
            /** @default [] */
            number?: string[];
            /** @default null */
            table?: string | null;
            /** @default [] */
            text?: string[];
        };
        /** @description The document count and the fields of an index. */
        IndexInfo: {
            documents: number;
            /** @description The type of each field: a string such as `text`, or an object with the language of stemmed text. */
            fields: {
                [key: string]: unknown;
            };
            /**
             * Format: int64
             * @description The number of table records or hashes that are left out because they don't fit the fields.
             */
            skipped: number;
        };
        JsonObject: object;
        JsonScore: number | bigint | readonly (number | bigint)[];
        /** @description A key of any type. */
        KeyStep: {
            key: string;
        };
        /** @description A page of a period's cohorts. */
        LeagueResults: {
            cohorts: components["schemas"]["Cohort"][];
            columns: string[];
            /**
             * Format: int64
             * @description The cursor of the next page.
             */
            next: number | null;
            period: components["schemas"]["BoardPeriod"];
        };
        /** @description The entry to move the read marker to. */
        Mark: {
            cursor: string;
        };
        /** @description The result of moving the read marker. */
        MarkerMoved: {
            moved: boolean;
        };
        /** @description The number of members in a range of scores. */
        MemberCount: {
            count: number;
        };
        /** @description A member's new data. Empty data removes the stored one. */
        MemberData: {
            data: components["schemas"]["TextOrBytes"];
        };
        /** @description The periods in which a member has or had an entry. */
        MemberPeriods: {
            periods: string[];
        };
        /** @description The body of a request that ranks more members than fit in a URL. */
        Members: {
            members: string[];
        };
        /** @description A board or leaderboard, and the periods with a member's entries. */
        Membership: {
            board: string;
            periods: string[];
        };
        /** @description Where a member was found. */
        Memberships: {
            boards: components["schemas"]["Membership"][];
            /** @description The boards that still have the member after an erasure, because the user may not write them. Such an erasure fails. */
            denied: string[];
        };
        /** @description A member of a set or a board. */
        MemberStep: {
            key: string;
            member: string;
        };
        /** @description A member and its new tier. */
        MemberTier: {
            member: string;
            tier: number;
        };
        Operations: {
            add_feed_entry: {
                json: null;
                query: {
                    if_head: number;
                    key: string;
                };
                response: components["schemas"]["AddedEntry"];
            };
            alter_board: {
                json: components["schemas"]["Alter"];
                query: Record<string, never>;
                response: components["schemas"]["Altered"];
            };
            append_file: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["Uploaded"];
            };
            clear_board: {
                json: null;
                query: {
                    period: string;
                };
                response: components["schemas"]["Cleared"];
            };
            close_season: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["BoardPeriod"];
            };
            correct_many: {
                json: components["schemas"]["CorrectMany"];
                query: {
                    dry_run: boolean;
                };
                response: components["schemas"]["BoardOutcomes"];
            };
            correct_scores: {
                json: components["schemas"]["Correct"];
                query: Record<string, never>;
                response: components["schemas"]["BoardUpdated"];
            };
            count_board_members: {
                json: null;
                query: {
                    max: string;
                    min: string;
                    period: string;
                };
                response: components["schemas"]["MemberCount"];
            };
            count_unread: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["Unread"];
            };
            create_index: {
                json: components["schemas"]["IndexDeclaration"];
                query: Record<string, never>;
                response: null;
            };
            create_table: {
                json: components["schemas"]["TableDeclaration"];
                query: Record<string, never>;
                response: null;
            };
            declare_board: {
                json: components["schemas"]["BoardDeclaration"];
                query: Record<string, never>;
                response: components["schemas"]["Declared"];
            };
            delete_document: {
                json: null;
                query: Record<string, never>;
                response: null;
            };
            delete_entity: {
                json: null;
                query: Record<string, never>;
                response: null;
            };
            delete_file: {
                json: null;
                query: Record<string, never>;
                response: null;
            };
            delete_hash_field: {
                json: null;
                query: Record<string, never>;
                response: null;
            };
            delete_table_record: {
                json: null;
                query: Record<string, never>;
                response: null;
            };
            edit_feed_entry: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["WrittenEntry"];
            };
            erase_all: {
                json: components["schemas"]["EraseAll"];
                query: Record<string, never>;
                response: components["schemas"]["Memberships"];
            };
            erase_member: {
                json: components["schemas"]["Erase"];
                query: {
                    period: string;
                };
                response: components["schemas"]["MemberPeriods"];
            };
            find_table_records: {
                json: null;
                query: {
                    after: string;
                    by: string;
                    descending: boolean;
                    equal: string[];
                    from: string;
                    limit: number;
                    to: string;
                };
                response: components["schemas"]["TablePage"];
            };
            follow_feeds: {
                json: components["schemas"]["Follow"];
                query: Record<string, never>;
                response: components["schemas"]["AddedCount"];
            };
            get_board: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["BoardInfo"];
            };
            get_board_len: {
                json: null;
                query: {
                    period: string;
                };
                response: components["schemas"]["MemberCount"];
            };
            get_board_member: {
                json: null;
                query: {
                    around: number;
                    fill: boolean;
                    period: string;
                    shared: boolean;
                    strings: boolean;
                };
                response: components["schemas"]["BoardPage"];
            };
            get_board_rank: {
                json: null;
                query: {
                    period: string;
                    shared: boolean;
                };
                response: components["schemas"]["BoardRank"];
            };
            get_board_top: {
                json: null;
                query: {
                    limit: number;
                    period: string;
                    shared: boolean;
                    strings: boolean;
                };
                response: components["schemas"]["BoardPage"];
            };
            get_cohort: {
                json: null;
                query: {
                    period: string;
                    strings: boolean;
                };
                response: components["schemas"]["CohortView"];
            };
            get_feed_entry: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["FeedEntry"];
            };
            get_feed_entry_by_key: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["FeedEntry"];
            };
            get_feed_info: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["FeedInfo"];
            };
            get_file: {
                json: null;
                query: Record<string, never>;
                response: null;
            };
            get_hash_field: {
                json: null;
                query: Record<string, never>;
                response: null;
            };
            get_index: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["IndexInfo"];
            };
            get_league_result: {
                json: null;
                query: {
                    period: string;
                    strings: boolean;
                };
                response: components["schemas"]["CohortView"];
            };
            get_owned_buckets: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["OwnedBuckets"];
            };
            get_register: {
                json: null;
                query: Record<string, never>;
                response: null;
            };
            get_table: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["TableInfo"];
            };
            get_table_record: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["JsonObject"];
            };
            import_entity: {
                json: null;
                query: {
                    again: boolean;
                    allow_future: boolean;
                    append: boolean;
                    as: string;
                    /** @enum {string} */
                    date_order: "dmy" | "mdy" | "ymd";
                    /** @enum {string} */
                    decimal: "point" | "comma";
                    /** @enum {string} */
                    durations: "m:s" | "h:m";
                    /** @enum {string} */
                    encoding: "windows-1252";
                    force: boolean;
                    key: string;
                    longest_wins: boolean;
                    member: string;
                    /** @enum {string} */
                    mode: "set" | "add" | "best";
                    null: string;
                    period: string;
                    records: string;
                    replace: boolean;
                    resume: boolean;
                    score: string;
                    skip_invalid: boolean;
                    tier: string;
                    time: string;
                    /** @enum {string} */
                    totals: "skip" | "keep";
                    type: string[];
                    value: string;
                    years_from: number;
                };
                response: components["schemas"]["Imported"];
            };
            list_board_members: {
                json: null;
                query: {
                    from: number;
                    limit: number;
                    max: string;
                    min: string;
                    percent: number;
                    period: string;
                    shared: boolean;
                    strings: boolean;
                };
                response: components["schemas"]["BoardPage"];
            };
            list_feed_entries: {
                json: null;
                query: {
                    from: number;
                    limit: number;
                    oldest_first: boolean;
                    since: string;
                    until: string;
                };
                response: components["schemas"]["FeedEntryPage"];
            };
            list_files: {
                json: null;
                query: {
                    after: string;
                    limit: number;
                    prefix: string;
                };
                response: components["schemas"]["FilePage"];
            };
            list_followed_feeds: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["Following"];
            };
            list_hash_fields: {
                json: null;
                query: {
                    from: number;
                    limit: number;
                };
                response: components["schemas"]["HashPage"];
            };
            list_league_results: {
                json: null;
                query: {
                    cursor: number;
                    limit: number;
                    period: string;
                    strings: boolean;
                };
                response: components["schemas"]["LeagueResults"];
            };
            list_memberships: {
                json: null;
                query: {
                    prefix: string;
                };
                response: components["schemas"]["Memberships"];
            };
            list_names: {
                json: null;
                query: {
                    after: string;
                    limit: number;
                    prefix: string;
                    type: string;
                };
                response: components["schemas"]["EntityPage"];
            };
            list_set_members: {
                json: null;
                query: {
                    from: number;
                    limit: number;
                };
                response: components["schemas"]["SetPage"];
            };
            list_timeline_entries: {
                json: null;
                query: {
                    cursor: string;
                    limit: number;
                };
                response: components["schemas"]["TimelinePage"];
            };
            mark_all_read: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["MarkerMoved"];
            };
            merge_feeds: {
                json: null;
                query: {
                    cursor: string;
                    feed: string[];
                    limit: number;
                };
                response: components["schemas"]["TimelinePage"];
            };
            put_document: {
                json: components["schemas"]["JsonObject"];
                query: Record<string, never>;
                response: null;
            };
            put_feed_entry_by_key: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["WrittenEntry"];
            };
            put_file: {
                json: null;
                query: {
                    copy: string;
                };
                response: components["schemas"]["Uploaded"];
            };
            put_hash_field: {
                json: null;
                query: Record<string, never>;
                response: components["schemas"]["AddedOne"];
            };
            put_hash_fields: {
                json: components["schemas"]["HashValues"];
                query: Record<string, never>;
                response: components["schemas"]["AddedCount"];
            };
            put_record: {
                json: null;
                query: {
                    causal_token: string;
                    for: string;
                    typed: boolean;
                };
                response: null;
            };
            put_register: {
                json: null;
                query: {
                    for: string;
                    keep_expiry: boolean;
                };
                response: null;
            };
            put_table_record: {
                json: components["schemas"]["JsonObject"];
                query: Record<string, never>;
                response: components["schemas"]["AddedRecord"];
            };
            rank_among: {
                json: null;
                query: {
                    member: string[];
                    period: string;
                    shared: boolean;
                    strings: boolean;
                };
                response: components["schemas"]["BoardPage"];
            };
            rank_among_many: {
                json: components["schemas"]["Members"];
                query: {
                    period: string;
                    shared: boolean;
                    strings: boolean;
                };
                response: components["schemas"]["BoardPage"];
            };
            remove_board_member: {
                json: null;
                query: {
                    period: string;
                };
                response: null;
            };
            remove_feed_entry: {
                json: null;
                query: Record<string, never>;
                response: null;
            };
            remove_feed_entry_by_key: {
                json: null;
                query: Record<string, never>;
                response: null;
            };
            run_transaction: {
                json: components["schemas"]["TransactionRequest"];
                query: Record<string, never>;
                response: components["schemas"]["TransactionResults"];
            };
            search_index: {
                json: null;
                query: {
                    descending: boolean;
                    fresh: boolean;
                    highlight: boolean;
                    limit: number;
                    offset: number;
                    query: string;
                    sort: string;
                    text: string;
                    tie_break: string;
                    weights: string;
                };
                response: components["schemas"]["SearchResults"];
            };
            set_feed_retention: {
                json: components["schemas"]["FeedRetention"];
                query: Record<string, never>;
                response: components["schemas"]["Trimmed"];
            };
            set_member_data: {
                json: components["schemas"]["MemberData"];
                query: {
                    period: string;
                };
                response: components["schemas"]["MemberPeriods"];
            };
            set_read_marker: {
                json: components["schemas"]["Mark"];
                query: Record<string, never>;
                response: components["schemas"]["MarkerMoved"];
            };
            set_tiers: {
                json: components["schemas"]["SetTiers"];
                query: Record<string, never>;
                response: components["schemas"]["TiersSet"];
            };
            set_ttl: {
                json: null;
                query: {
                    at_ms: number;
                    for: string;
                };
                response: null;
            };
            stream_events: {
                json: null;
                query: {
                    among: string[];
                    around: string[];
                    board: string[];
                    cohort: string[];
                    feed: string[];
                    friend: string[];
                    last: number;
                    last_event_id: string;
                    member: string;
                    neighbours: number[];
                    period: string[];
                    timeline: string;
                    top: number[];
                };
                response: null;
            };
            stream_views: {
                json: components["schemas"]["StreamViews"];
                query: Record<string, never>;
                response: null;
            };
            submit_many: {
                json: components["schemas"]["SubmitMany"];
                query: {
                    dry_run: boolean;
                    period: string;
                };
                response: components["schemas"]["BoardOutcomes"];
            };
            submit_score: {
                json: components["schemas"]["Submit"];
                query: {
                    period: string;
                    shared: boolean;
                    strings: boolean;
                };
                response: components["schemas"]["SubmitResult"];
            };
            submit_scores: {
                json: components["schemas"]["SubmitAll"];
                query: {
                    period: string;
                    shared: boolean;
                    strings: boolean;
                };
                response: components["schemas"]["SubmitResults"];
            };
            submit_unranked: {
                json: components["schemas"]["SubmitAll"];
                query: {
                    period: string;
                };
                response: components["schemas"]["BoardUpdated"];
            };
            unfollow_feed: {
                json: null;
                query: Record<string, never>;
                response: null;
            };
        };
        /** @description The keys that one node owns. This is only a hint, because any node serves any key. */
        OwnedBuckets: {
            /**
             * Format: int32
             * @description The number of buckets, which divide the hashes into equal ranges. It is 0 without a ring.
             */
            buckets: number;
            /** @description The id of the node's cluster. It is empty without a ring. */
            cluster: string;
            /** @description The other databases that this node owns. */
            databases: number[];
            /**
             * Format: int32
             * @description How many high bits of a name's XXH3-64 hash select its bucket.
             */
            hash_length: number;
            /** @description Whether only the hash tag is hashed, if a name has one. */
            hash_tags: boolean;
            /**
             * Format: int32
             * @description The database that the user's database 0 stands for.
             */
            home: number;
            /** @description The buckets whose keys of database 0 this node owns, in ascending order. */
            owned: number[];
        };
        /** @description A feed, and an entry for it. */
        PutEntryStep: {
            /** @description The key of the entry. */
            entry?: string | null;
            key: string;
            value: string;
        };
        /** @description A table, and a record for it. */
        PutRecordStep: {
            key: string;
            /** @description The key of the record. */
            record: unknown;
            value: components["schemas"]["JsonObject"];
        };
        ScoreColumn: number | bigint;
        /** @description A matching document. */
        SearchHit: {
            document: components["schemas"]["JsonObject"];
            /** @description HTML snippets, by field. */
            highlights: {
                [key: string]: string;
            };
            key: string;
            score: number;
        };
        /** @description A page of search results. */
        SearchResults: {
            hits: components["schemas"]["SearchHit"][];
            /**
             * Format: int64
             * @description The number of matching documents.
             */
            total: number;
        };
        /** @description A hash, and values by field. */
        SetFieldsStep: {
            fields: {
                [key: string]: string;
            };
            key: string;
        };
        /** @description A page of a set. */
        SetPage: {
            /** @description A member that is not UTF-8 is null. */
            members: (string | null)[];
            /**
             * Format: int64
             * @description The `from` of the next page.
             */
            next: number | null;
        };
        /** @description A string and its value. */
        SetStep: {
            key: string;
            ttl_ms?: number | null;
            value: string;
        };
        /** @description The new tiers of several members. */
        SetTiers: {
            entries: components["schemas"]["MemberTier"][];
        };
        /** @description The number of items that a step has added or removed. */
        StepCount: {
            count: number;
        };
        /** @description The result of a step. */
        StepResult: components["schemas"]["SubmitResult"] | components["schemas"]["StepCount"] | components["schemas"]["WrittenEntry"] | components["schemas"]["StepSum"] | components["schemas"]["StepValue"];
        /** @description The result of `increment`. */
        StepSum: {
            sum: number;
        };
        /** @description A key, or one part of its value. */
        StepTarget: {
            /** @description One column of a member's score. */
            column?: string | null;
            /** @description The key of an entry in a feed. */
            entry?: string | null;
            /** @description A field of a hash, or of `record`. */
            field?: string | null;
            key: string;
            /** @description A member of a set, or of a board. On a board, the value is the member's score. */
            member?: string | null;
            /** @description The period of a member's score. The default is the board's first. */
            period?: string | null;
            /** @description The key of a record in a table. */
            record?: unknown;
        };
        /** @description The result of `get`. */
        StepValue: {
            /** @description Null if the target is absent. A set's member is `true`, a score is an array of its columns, and a string that is not UTF-8 is an array of bytes. */
            value: unknown;
            /** @description A digest of the value, for a later `check`. An absent target has one too. */
            version: string;
        };
        /** @description The views of a stream. */
        StreamViews: {
            /** @description From 1 to 100 query strings of `GET /v1/events`, each for feeds, a timeline, or one part of one board. */
            views: string[];
        };
        /** @description A submission in JSON: `{"member": "ann", "score": [81, 32], "data": "Ann"}`. */
        Submission: {
            data?: components["schemas"]["TextOrBytes"] | null;
            member: string;
            score: components["schemas"]["JsonScore"];
        };
        /** @description The body of a request that submits one score. */
        Submit: {
            data?: components["schemas"]["TextOrBytes"] | null;
            mode: components["schemas"]["SubmitMode"];
            score: components["schemas"]["JsonScore"];
        };
        /** @description The body of a request that submits several scores. */
        SubmitAll: {
            entries: components["schemas"]["Submission"][];
            mode: components["schemas"]["SubmitMode"];
        };
        /** @description Scores for many boards. */
        SubmitMany: {
            entries: components["schemas"]["BoardSubmission"][];
            mode: components["schemas"]["SubmitMode"];
        };
        /**
         * @description Whether a submit replaces the score, adds to it, or keeps the better one.
         * @enum {string}
         */
        SubmitMode: "set" | "add" | "best";
        /** @description The result of a submit in one period. */
        SubmitResult: {
            changed: boolean;
            /** @description The data of the previous best score. Present only if `best` has replaced it with other data. */
            displaced?: components["schemas"]["TextOrBytes"];
            /** @description Present and true if a closed period may still have the `displaced` data. */
            keep_displaced?: boolean;
            /** @description The results in the other open periods. Those results don't have this field. */
            other_periods?: components["schemas"]["SubmitResult"][];
            period: components["schemas"]["BoardPeriod"];
            rank: number | null;
            rank_before: number | null;
            score: components["schemas"]["ScoreColumn"][] | null;
        };
        /** @description The results of several submits, in the order of the request. */
        SubmitResults: {
            results: components["schemas"]["SubmitResult"][];
        };
        /** @description A board, and a score for it. */
        SubmitStep: {
            data?: components["schemas"]["TextOrBytes"] | null;
            key: string;
            member: string;
            mode: components["schemas"]["SubmitMode"];
            /** @description A period that must be open. */
            period?: string | null;
            score: components["schemas"]["JsonScore"];
        };
        /** @description The body of a create request: the key fields, the indexes and the declared column types. */
        TableDeclaration: {
            /** @default {} */
            columns?: {
                [key: string]: string;
            };
            /** @default [] */
            indexes?: string[][];
            /** @default [] */
            key?: string[];
            /** @default [] */
            unique?: string[][];
        };
        /** @description An index of a table. */
        TableIndex: {
            fields: string[];
            /** @description Whether the index is completely built. Until then it can't be queried. */
            is_ready: boolean;
            is_unique: boolean;
        };
        /** @description A table's declaration and record counts. */
        TableInfo: {
            /** @description The types of the columns, if any has one. */
            columns?: {
                [key: string]: string;
            };
            indexes: components["schemas"]["TableIndex"][];
            /** @description The fields that form a record's key, if declared. */
            key: string[];
            /** @description The number of records per schema version. */
            versions: {
                [key: string]: number;
            };
        };
        /** @description A page of a table. */
        TablePage: {
            more: boolean;
            /** @description The `after` of the next page. */
            next: string | null;
            records: components["schemas"]["TableRecord"][];
            /** @description Present if `from` or `to` looks like a number or a date, but is compared as a string, or if the index skips lists. */
            warning?: string;
        };
        /** @description A record and its key. */
        TableRecord: {
            key: unknown;
            record: components["schemas"]["JsonObject"];
        };
        /** @description Text, or an array of bytes if it is not UTF-8. */
        TextOrBytes: string | number[];
        /** @description The previous tiers, in the order of the request. */
        TiersSet: {
            tiers_before: number[];
        };
        /** @description An entry of a feed, with its position in a timeline. */
        TimelineEntry: {
            cursor: string;
            eid: number;
            feed: components["schemas"]["TextOrBytes"];
            key: string | null;
            /** @description The printable parts of a value that can't be decoded. */
            readable?: string;
            revision: number;
            time_ms: number | null;
            /** @description A string, or the JSON of a Rust type. It is null if it can't be decoded. */
            value: unknown;
        };
        /** @description A page of a timeline. */
        TimelinePage: {
            entries: components["schemas"]["TimelineEntry"][];
            /** @description The `cursor` of the next page. */
            next: string | null;
        };
        /** @description A transaction on any keys of one database. */
        TransactionRequest: {
            /** @description Each step sees the writes of the earlier ones. */
            steps: components["schemas"]["TransactionStep"][];
        };
        /** @description The results of a transaction, in the order of its steps. */
        TransactionResults: {
            results: (components["schemas"]["StepResult"] | null)[];
        };
        /** @description A step: an object with one field, which names the operation. */
        TransactionStep: {
            /** @description Adds a member to a set. The count is 1 if it is new. */
            add_member: components["schemas"]["MemberStep"];
        } | {
            /** @description Fails the transaction with status 412 unless a condition holds. The result is null. */
            check: components["schemas"]["CheckStep"];
        } | {
            /** @description Deletes a whole key. The count is 1 if it existed. */
            delete: components["schemas"]["KeyStep"];
        } | {
            /** @description Sets the TTL of a key. The count is 1 if the key exists. */
            expire: components["schemas"]["ExpireStep"];
        } | {
            /** @description Reads a value and its version. */
            get: components["schemas"]["StepTarget"];
        } | {
            /** @description Adds to an integer in a string, a hash or a record, and returns the sum. */
            increment: components["schemas"]["IncrementStep"];
        } | {
            /** @description Appends an entry to a feed, or replaces the value of the entry with the given key. */
            put_entry: components["schemas"]["PutEntryStep"];
        } | {
            /** @description Writes a record of a table. The count is 1 if its key is new. */
            put_record: components["schemas"]["PutRecordStep"];
        } | {
            /** @description Removes a field, a set's member, a record or an entry. The count is 1 if it existed. */
            remove: components["schemas"]["StepTarget"];
        } | {
            /** @description Removes a member from the open periods of a board. The count is 1 if it had a score. */
            remove_score: components["schemas"]["MemberStep"];
        } | {
            /** @description Replaces a string and its TTL. The result is null. */
            set: components["schemas"]["SetStep"];
        } | {
            /** @description Sets fields of a hash, and counts the new ones. */
            set_fields: components["schemas"]["SetFieldsStep"];
        } | {
            /** @description Submits a score to a board. */
            submit: components["schemas"]["SubmitStep"];
        };
        /** @description The result of setting a retention. */
        Trimmed: {
            /**
             * Format: int64
             * @description The number of entries that were removed.
             */
            trimmed: number;
        };
        /** @description The unread entries of a timeline. */
        Unread: {
            /** @description Whether counting stopped at the limit. */
            capped: boolean;
            /** @description The cursor of the read marker. */
            marker: string | null;
            unread: number;
        };
        /** @description The result of an upload. */
        Uploaded: {
            /**
             * Format: int64
             * @description The size of the whole file, in bytes.
             */
            size: number;
        };
        /** @description The entry that was added or replaced. */
        WrittenEntry: {
            eid: number;
            revision: number;
        };
    };
    responses: never;
    parameters: never;
    requestBodies: never;
    headers: never;
    pathItems: never;
}
export type $defs = Record<string, never>;
export type operations = Record<string, never>;

export const routes = {
    get_board: {"method":"GET","path":"/v1/boards/{board}","isWrite":false,"isCacheable":true,"takesToken":true},
    declare_board: {"method":"PUT","path":"/v1/boards/{board}","isWrite":true,"isCacheable":false,"takesToken":false},
    alter_board: {"method":"POST","path":"/v1/boards/{board}/alter","isWrite":true,"isCacheable":false,"takesToken":false},
    rank_among: {"method":"GET","path":"/v1/boards/{board}/among","isWrite":false,"isCacheable":true,"takesToken":true},
    rank_among_many: {"method":"POST","path":"/v1/boards/{board}/among","isWrite":false,"isCacheable":false,"takesToken":false},
    correct_scores: {"method":"POST","path":"/v1/boards/{board}/correct","isWrite":true,"isCacheable":false,"takesToken":false},
    count_board_members: {"method":"GET","path":"/v1/boards/{board}/count","isWrite":false,"isCacheable":true,"takesToken":true},
    erase_member: {"method":"POST","path":"/v1/boards/{board}/erase","isWrite":true,"isCacheable":false,"takesToken":false},
    get_board_len: {"method":"GET","path":"/v1/boards/{board}/len","isWrite":false,"isCacheable":true,"takesToken":true},
    clear_board: {"method":"DELETE","path":"/v1/boards/{board}/members","isWrite":true,"isCacheable":false,"takesToken":false},
    list_board_members: {"method":"GET","path":"/v1/boards/{board}/members","isWrite":false,"isCacheable":true,"takesToken":true},
    submit_scores: {"method":"POST","path":"/v1/boards/{board}/members","isWrite":true,"isCacheable":false,"takesToken":false},
    remove_board_member: {"method":"DELETE","path":"/v1/boards/{board}/members/{member}","isWrite":true,"isCacheable":false,"takesToken":false},
    get_board_member: {"method":"GET","path":"/v1/boards/{board}/members/{member}","isWrite":false,"isCacheable":true,"takesToken":true},
    submit_score: {"method":"POST","path":"/v1/boards/{board}/members/{member}","isWrite":true,"isCacheable":false,"takesToken":false},
    get_cohort: {"method":"GET","path":"/v1/boards/{board}/members/{member}/cohort","isWrite":false,"isCacheable":true,"takesToken":true},
    set_member_data: {"method":"PUT","path":"/v1/boards/{board}/members/{member}/data","isWrite":true,"isCacheable":false,"takesToken":false},
    get_board_rank: {"method":"GET","path":"/v1/boards/{board}/members/{member}/rank","isWrite":false,"isCacheable":true,"takesToken":true},
    get_league_result: {"method":"GET","path":"/v1/boards/{board}/members/{member}/result","isWrite":false,"isCacheable":true,"takesToken":true},
    list_league_results: {"method":"GET","path":"/v1/boards/{board}/results","isWrite":false,"isCacheable":true,"takesToken":true},
    close_season: {"method":"POST","path":"/v1/boards/{board}/seasons/{season}/close","isWrite":true,"isCacheable":false,"takesToken":false},
    set_tiers: {"method":"POST","path":"/v1/boards/{board}/tiers","isWrite":true,"isCacheable":false,"takesToken":false},
    get_board_top: {"method":"GET","path":"/v1/boards/{board}/top","isWrite":false,"isCacheable":true,"takesToken":true},
    submit_unranked: {"method":"POST","path":"/v1/boards/{board}/unranked","isWrite":true,"isCacheable":false,"takesToken":false},
    correct_many: {"method":"POST","path":"/v1/correct-many","isWrite":true,"isCacheable":false,"takesToken":false},
    erase_all: {"method":"POST","path":"/v1/erase-all","isWrite":true,"isCacheable":false,"takesToken":false},
    stream_events: {"method":"GET","path":"/v1/events","isWrite":false,"isCacheable":false,"takesToken":true},
    stream_views: {"method":"POST","path":"/v1/events","isWrite":false,"isCacheable":false,"takesToken":true},
    add_feed_entry: {"method":"POST","path":"/v1/feeds/{feed}","isWrite":true,"isCacheable":false,"takesToken":false},
    list_feed_entries: {"method":"GET","path":"/v1/feeds/{feed}/entries","isWrite":false,"isCacheable":true,"takesToken":true},
    get_feed_entry: {"method":"GET","path":"/v1/feeds/{feed}/entries/{eid}","isWrite":false,"isCacheable":true,"takesToken":true},
    edit_feed_entry: {"method":"PUT","path":"/v1/feeds/{feed}/entries/{eid}","isWrite":true,"isCacheable":false,"takesToken":false},
    get_feed_info: {"method":"GET","path":"/v1/feeds/{feed}/info","isWrite":false,"isCacheable":true,"takesToken":true},
    remove_feed_entry_by_key: {"method":"DELETE","path":"/v1/feeds/{feed}/keys/{key}","isWrite":true,"isCacheable":false,"takesToken":false},
    get_feed_entry_by_key: {"method":"GET","path":"/v1/feeds/{feed}/keys/{key}","isWrite":false,"isCacheable":true,"takesToken":true},
    put_feed_entry_by_key: {"method":"PUT","path":"/v1/feeds/{feed}/keys/{key}","isWrite":true,"isCacheable":false,"takesToken":false},
    set_feed_retention: {"method":"PUT","path":"/v1/feeds/{feed}/retention","isWrite":true,"isCacheable":false,"takesToken":false},
    remove_feed_entry: {"method":"DELETE","path":"/v1/feeds/{feed}/{eid}","isWrite":true,"isCacheable":false,"takesToken":false},
    list_files: {"method":"GET","path":"/v1/files/{directory}","isWrite":false,"isCacheable":false,"takesToken":true},
    delete_file: {"method":"DELETE","path":"/v1/files/{directory}/{file}","isWrite":true,"isCacheable":false,"takesToken":false},
    get_file: {"method":"GET","path":"/v1/files/{directory}/{file}","isWrite":false,"isCacheable":false,"takesToken":true},
    append_file: {"method":"POST","path":"/v1/files/{directory}/{file}","isWrite":true,"isCacheable":false,"takesToken":false},
    put_file: {"method":"PUT","path":"/v1/files/{directory}/{file}","isWrite":true,"isCacheable":false,"takesToken":false},
    list_hash_fields: {"method":"GET","path":"/v1/hashes/{hash}","isWrite":false,"isCacheable":true,"takesToken":true},
    put_hash_fields: {"method":"POST","path":"/v1/hashes/{hash}","isWrite":true,"isCacheable":false,"takesToken":false},
    delete_hash_field: {"method":"DELETE","path":"/v1/hashes/{hash}/{field}","isWrite":true,"isCacheable":false,"takesToken":false},
    get_hash_field: {"method":"GET","path":"/v1/hashes/{hash}/{field}","isWrite":false,"isCacheable":true,"takesToken":true},
    put_hash_field: {"method":"PUT","path":"/v1/hashes/{hash}/{field}","isWrite":true,"isCacheable":false,"takesToken":false},
    import_entity: {"method":"POST","path":"/v1/import/{name}","isWrite":true,"isCacheable":false,"takesToken":false},
    get_index: {"method":"GET","path":"/v1/indexes/{index}","isWrite":false,"isCacheable":false,"takesToken":false},
    create_index: {"method":"PUT","path":"/v1/indexes/{index}","isWrite":true,"isCacheable":false,"takesToken":false},
    search_index: {"method":"GET","path":"/v1/indexes/{index}/documents","isWrite":false,"isCacheable":false,"takesToken":false},
    delete_document: {"method":"DELETE","path":"/v1/indexes/{index}/documents/{key}","isWrite":true,"isCacheable":false,"takesToken":false},
    put_document: {"method":"PUT","path":"/v1/indexes/{index}/documents/{key}","isWrite":true,"isCacheable":false,"takesToken":false},
    list_memberships: {"method":"GET","path":"/v1/memberships/{member}","isWrite":false,"isCacheable":false,"takesToken":false},
    merge_feeds: {"method":"GET","path":"/v1/merge","isWrite":false,"isCacheable":false,"takesToken":true},
    list_names: {"method":"GET","path":"/v1/names","isWrite":false,"isCacheable":false,"takesToken":false},
    delete_entity: {"method":"DELETE","path":"/v1/names/{name}","isWrite":true,"isCacheable":false,"takesToken":false},
    set_ttl: {"method":"PUT","path":"/v1/names/{name}/ttl","isWrite":true,"isCacheable":false,"takesToken":false},
    put_record: {"method":"PUT","path":"/v1/records/{key}","isWrite":true,"isCacheable":false,"takesToken":false},
    get_register: {"method":"GET","path":"/v1/registers/{register}","isWrite":false,"isCacheable":true,"takesToken":true},
    put_register: {"method":"PUT","path":"/v1/registers/{register}","isWrite":true,"isCacheable":false,"takesToken":false},
    get_owned_buckets: {"method":"GET","path":"/v1/ring/owned","isWrite":false,"isCacheable":false,"takesToken":false},
    list_set_members: {"method":"GET","path":"/v1/sets/{set}","isWrite":false,"isCacheable":true,"takesToken":true},
    submit_many: {"method":"POST","path":"/v1/submit-many","isWrite":true,"isCacheable":false,"takesToken":false},
    get_table: {"method":"GET","path":"/v1/tables/{table}","isWrite":false,"isCacheable":true,"takesToken":true},
    create_table: {"method":"PUT","path":"/v1/tables/{table}","isWrite":true,"isCacheable":false,"takesToken":false},
    find_table_records: {"method":"GET","path":"/v1/tables/{table}/records","isWrite":false,"isCacheable":true,"takesToken":true},
    delete_table_record: {"method":"DELETE","path":"/v1/tables/{table}/records/{key}","isWrite":true,"isCacheable":false,"takesToken":false},
    get_table_record: {"method":"GET","path":"/v1/tables/{table}/records/{key}","isWrite":false,"isCacheable":true,"takesToken":true},
    put_table_record: {"method":"PUT","path":"/v1/tables/{table}/records/{key}","isWrite":true,"isCacheable":false,"takesToken":false},
    list_timeline_entries: {"method":"GET","path":"/v1/timelines/{timeline}","isWrite":false,"isCacheable":false,"takesToken":true},
    list_followed_feeds: {"method":"GET","path":"/v1/timelines/{timeline}/following","isWrite":false,"isCacheable":false,"takesToken":true},
    follow_feeds: {"method":"POST","path":"/v1/timelines/{timeline}/following","isWrite":true,"isCacheable":false,"takesToken":false},
    unfollow_feed: {"method":"DELETE","path":"/v1/timelines/{timeline}/following/{feed}","isWrite":true,"isCacheable":false,"takesToken":false},
    mark_all_read: {"method":"POST","path":"/v1/timelines/{timeline}/mark-all","isWrite":true,"isCacheable":false,"takesToken":false},
    set_read_marker: {"method":"PUT","path":"/v1/timelines/{timeline}/marker","isWrite":true,"isCacheable":false,"takesToken":false},
    count_unread: {"method":"GET","path":"/v1/timelines/{timeline}/unread","isWrite":false,"isCacheable":false,"takesToken":true},
    run_transaction: {"method":"POST","path":"/v1/transactions","isWrite":true,"isCacheable":false,"takesToken":false},
};
