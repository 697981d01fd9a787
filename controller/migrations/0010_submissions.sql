-- The owner of each job, and the bytes of its rows other than logs, results and files. The controller fills this table
-- and the next one for jobs of earlier versions.
CREATE TABLE submissions (
    job TEXT PRIMARY KEY,
    owner TEXT NOT NULL,
    submitted_us BIGINT NOT NULL,
    record_bytes BIGINT NOT NULL
);

CREATE INDEX submissions_owner ON submissions (owner);

-- The files that a job keeps. program 1: the file stays when the data of the job are deleted.
CREATE TABLE job_files (
    job TEXT NOT NULL,
    sha256 TEXT NOT NULL,
    bytes BIGINT NOT NULL,
    program BIGINT NOT NULL,
    PRIMARY KEY (job, sha256)
);

CREATE INDEX job_files_digest ON job_files (sha256);

CREATE INDEX audit_user ON audit (user_name, at_us);

-- The reason why a result file is not stored; empty: it is stored, or its parts are arriving.
ALTER TABLE results ADD COLUMN missing TEXT NOT NULL DEFAULT ''
