-- The controller converts the records in `jobs`: see src/store/job_settings.rs. A leader that is still running would go on
-- storing jobs in their old form, so its term ends here.
UPDATE leadership SET term = term + 1 WHERE term > 0
