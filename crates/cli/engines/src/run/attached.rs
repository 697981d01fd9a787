//! Tells attached prompts that their instance has ended.

use splay_report::event::{Event, EventKind};
use splay_reporters::reporter::{Reporter, ReporterError};
use splay_reporters::run_state::RunState;

use super::prompt_server::PromptServer;

pub struct AttachedPrompts {
    server: PromptServer,
}

impl AttachedPrompts {
    pub fn new(server: PromptServer) -> AttachedPrompts {
        AttachedPrompts { server }
    }
}

impl Reporter for AttachedPrompts {
    fn on_event(&mut self, event: &Event) -> Result<(), ReporterError> {
        if let EventKind::Ended { instance, ending, .. } = &event.what {
            self.server.instance_ended(*instance, &ending.to_string());
        }
        Ok(())
    }

    fn finish(&mut self, _run_state: &RunState) -> Result<(), ReporterError> {
        self.server.flush();
        Ok(())
    }
}
